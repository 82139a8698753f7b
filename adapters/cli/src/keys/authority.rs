//! The authority that signs certificates: a new one, or any whose certificate and key are in a folder.

use crate::verdict::Failure;
use quorate_host::tls::rustls::SignatureScheme as Scheme;
use quorate_host::tls::rustls::crypto::ring::sign::any_supported_type;
use quorate_host::tls::rustls::pki_types::pem::PemObject as _;
use quorate_host::tls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use quorate_host::tls::rustls::sign::Signer;
use quorate_host::tls::{Chain, read_file, warn_if_shared};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm, SigningKey,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// How long a new authority is valid: a hundred years.
const DAYS: u32 = 36_500;
/// The signatures that nodes verify, one for each kind of key.
static SCHEMES: [(Scheme, &SignatureAlgorithm); 4] = [
    (Scheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
    (Scheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
    (Scheme::ED25519, &rcgen::PKCS_ED25519),
    (Scheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
];
/// The place of the issuer among the fields of a certificate (RFC 5280, section 4.1).
const ISSUER: usize = 3;

/// The files of the authority in a folder: its certificate and its key.
pub(super) fn files(folder: &Path) -> [PathBuf; 2] {
    ["authority.pem", "authority.key"].map(|name| folder.join(name))
}

/// The texts of the files of a new authority.
pub(super) fn generate() -> Result<[Vec<u8>; 2], Failure> {
    let mut params = valid(CertificateParams::default(), SystemTime::now() + DAY * DAYS);
    params.distinguished_name.push(DnType::CommonName, "Quorate authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let made = KeyPair::generate()
        .and_then(|pair| Ok([params.self_signed(&pair)?.pem(), pair.serialize_pem()]));
    let made = made.map_err(|error| Failure::Refused(format!("cannot make an authority: {error}")));
    Ok(made?.map(String::into_bytes))
}

/// The texts of the files of the authority in a folder. `None` if it has neither file.
pub(super) fn find(folder: &Path) -> Result<Option<[Vec<u8>; 2]>, Failure> {
    let [certificate, key] = files(folder);
    let lacks = |there: &Path, what: &str, missing: &Path| {
        Err(Failure::Refused(format!(
            "{} is there, but its {what} cannot be read from {}; put both into the folder, or use the folder in which the \
             authority was made",
            there.display(),
            missing.display()
        )))
    };
    let read = |file| read_file(file).map_err(|error| Failure::Refused(error.to_string()));
    match (certificate.exists(), key.exists()) {
        (false, false) => Ok(None),
        (true, false) => lacks(&certificate, "key", &key),
        (false, true) => lacks(&key, "certificate", &certificate),
        (true, true) => {
            warn_if_shared(&key);
            Ok(Some([read(&certificate)?, read(&key)?]))
        }
    }
}

/// From yesterday, because clocks differ.
fn valid(mut params: CertificateParams, until: SystemTime) -> CertificateParams {
    params.not_before = (SystemTime::now() - DAY).into();
    params.not_after = until.into();
    params
}

/// An authority that can sign.
pub(super) struct Authority {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
    /// Its name, as it is encoded in its certificate.
    subject: Vec<u8>,
    key_id: Option<Vec<u8>>,
    end: SystemTime,
    /// All certificates in its file.
    trusted: Vec<CertificateDer<'static>>,
    /// Its certificate and those above it, without the root. With them, a peer needs to know only the root.
    intermediates: Vec<CertificateDer<'static>>,
}

/// A new certificate.
pub(super) struct Signed {
    /// The certificate, followed by those of intermediate authorities.
    pub(super) shown: Vec<CertificateDer<'static>>,
    pub(super) key: KeyPair,
}

impl Authority {
    /// Reads the texts of an authority's [`files`]. Of several certificates, the one counts that belongs to the key.
    pub(super) fn new(folder: &Path, [certificates, key]: &[Vec<u8>; 2]) -> Result<Self, Failure> {
        let [file, key_file] = files(folder);
        let wrong =
            |file: &Path, what: &str| Failure::Refused(format!("{}: {what}", file.display()));
        let key = PrivateKeyDer::from_pem_slice(key).ok();
        let key = key.and_then(|key| any_supported_type(&key).ok());
        let signing = key.as_ref().and_then(|key| {
            SCHEMES.iter().find_map(|(scheme, it)| Some((key.choose_scheme(&[*scheme])?, *it)))
        });
        let (Some(key), Some((signer, algorithm))) = (&key, signing) else {
            let what = "has no private key that can sign here; give one in PEM without a passphrase: RSA with 2048 to 4096 bits, \
                        P-256, P-384 or Ed25519";
            return Err(wrong(&key_file, what));
        };
        let trusted = CertificateDer::pem_slice_iter(certificates).collect::<Result<Vec<_>, _>>();
        let trusted = trusted.unwrap_or_default();
        let parsed: Vec<_> = trusted
            .iter()
            .filter_map(|der| Some((der, parse_x509_certificate(der).ok()?.1)))
            .collect();
        let public = key.public_key();
        let own = parsed.iter().filter(|it| Some(it.1.public_key().raw) == public.as_deref());
        // An authority that was renewed may be there twice.
        let Some(own) = own.max_by_key(|it| it.1.validity().not_after) else {
            let what = format!(
                "has no certificate that belongs to the key in {}; give the authority's certificate in PEM",
                key_file.display()
            );
            return Err(wrong(&file, &what));
        };
        may_sign(&own.1).map_err(|what| wrong(&file, &what))?;
        let above = std::iter::successors(Some(own), |below| {
            parsed.iter().find(|it| it.1.subject().as_raw() == below.1.issuer().as_raw())
        });
        let intermediates = above.take(parsed.len()).take_while(|it| !is_root(&it.1));
        let intermediates = intermediates.map(|it| it.0.clone()).collect();
        let key_id = own.1.iter_extensions().find_map(|it| match it.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let subject = own.1.subject().as_raw().to_vec();
        let end = own.1.validity().not_after.to_datetime().into();
        drop(parsed);
        Ok(Self { signer, algorithm, subject, key_id, end, trusted, intermediates })
    }

    /// Whether the authority ends within so many days. Its certificates end with it.
    pub(super) fn ends_within(&self, days: u32) -> bool {
        self.end + DAY < SystemTime::now() + DAY * days
    }

    /// Makes a key, and a certificate with these DNS names and IP addresses.
    pub(super) fn sign(
        &self,
        name: &str,
        names: Vec<String>,
        days: u32,
    ) -> Result<Signed, rcgen::Error> {
        let until = self.end.min(SystemTime::now() + DAY * days);
        let mut params = valid(CertificateParams::new(names)?, until);
        params.distinguished_name.push(DnType::CommonName, name);
        params.use_authority_key_identifier_extension = self.key_id.is_some();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let mut issuer = CertificateParams::default();
        issuer.key_identifier_method =
            KeyIdMethod::PreSpecified(self.key_id.clone().unwrap_or_default());
        let key = KeyPair::generate()?;
        let draft = params.signed_by(&key, &Issuer::new(issuer, Unsigned(self.algorithm)))?;
        let shown = [vec![self.complete(draft.der())?], self.intermediates.clone()].concat();
        Ok(Signed { shown, key })
    }

    /// Names this authority in a certificate, and signs it. Peers compare the name byte for byte, and `rcgen` cannot write one
    /// that has an attribute twice, such as `DC=com, DC=example`.
    fn complete(&self, draft: &[u8]) -> Result<CertificateDer<'static>, rcgen::Error> {
        let read = yasna::parse_der(draft, |all| {
            all.read_sequence(|parts| {
                let fields = parts.next().collect_sequence_of(|field| field.read_der())?;
                let algorithm = parts.next().read_der()?;
                parts.next().read_der().map(|_signature| (fields, algorithm))
            })
        });
        let (fields, algorithm) = read.map_err(|_| rcgen::Error::CouldNotParseCertificate)?;
        let content = yasna::construct_der(|all| {
            all.write_sequence(|to| {
                for (place, field) in fields.iter().enumerate() {
                    to.next().write_der(if place == ISSUER { &self.subject } else { field });
                }
            });
        });
        let signature = self.signer.sign(&content).map_err(|_| rcgen::Error::RemoteKeyError)?;
        Ok(CertificateDer::from(yasna::construct_der(|all| {
            all.write_sequence(|to| {
                to.next().write_der(&content);
                to.next().write_der(&algorithm);
                to.next().write_bitvec_bytes(&signature, 8 * signature.len());
            });
        })))
    }

    /// A certificate as the nodes that have this authority's file see it.
    pub(super) fn chain(&self, signed: &Signed) -> Chain {
        Chain::new(signed.shown.clone(), self.trusted.clone())
    }
}

fn is_root(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

/// Nodes trust whatever their file has. Browsers and `curl` demand more of an authority.
fn may_sign(certificate: &X509Certificate<'_>) -> Result<(), String> {
    // A certificate of version 1 has no extensions.
    let is_old_root = certificate.extensions().is_empty() && is_root(certificate);
    let usage = certificate.key_usage().ok().flatten();
    if !(certificate.is_ca() || is_old_root) || usage.is_some_and(|it| !it.value.key_cert_sign()) {
        let what = "may not sign certificates; an authority needs basicConstraints CA:TRUE, and keyCertSign if it has a keyUsage";
        return Err(what.to_owned());
    }
    let validity = certificate.validity();
    if !validity.is_valid() {
        let (from, until) = (validity.not_before, validity.not_after);
        return Err(format!(
            "has expired or is not valid yet: its dates are {from} and {until}; renew the authority, or correct the clock"
        ));
    }
    Ok(())
}

/// Stands for the authority's key in a certificate that is signed later.
struct Unsigned(&'static SignatureAlgorithm);

impl PublicKeyData for Unsigned {
    fn der_bytes(&self) -> &[u8] {
        &[]
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0
    }
}

impl SigningKey for Unsigned {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}
