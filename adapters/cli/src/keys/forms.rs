//! The forms in which a certificate is saved with its key: PEM for programs, PKCS #12 for browsers.

use super::authority::Signed;
use p12_keystore::error::Error;
use p12_keystore::{
    Certificate, EncryptionAlgorithm, KeyStore, KeyStoreEntry, MacAlgorithm, PrivateKey,
    PrivateKeyChain,
};
use pem::{EncodeConfig, LineEnding, Pem};

/// The password of every PKCS #12 file, because some systems import none without. As for the PEM file beside it, only the
/// file's mode protects the key.
pub(super) const PASSWORD: &str = "quorate";
/// How often the password is hashed: as often as `openssl` does it.
const ITERATIONS: u32 = 2_048;

pub(super) fn pem(signed: &Signed) -> Vec<u8> {
    let form = EncodeConfig::new().set_line_ending(LineEnding::LF);
    let certificates = signed.shown.iter().map(|it| Pem::new("CERTIFICATE", it.to_vec()));
    let text: String = certificates.map(|it| pem::encode_config(&it, form)).collect();
    (text + &signed.key.serialize_pem()).into_bytes()
}

/// With 3DES and SHA-1, which older versions of macOS, Android and Windows import too. The password is no secret, so a stronger
/// cipher would protect nothing.
pub(super) fn pkcs12(name: &str, signed: &Signed) -> Result<Vec<u8>, Error> {
    let certificates = signed.shown.iter().map(|it| Certificate::from_der(it));
    let certificates: Vec<_> = certificates.collect::<Result<_, _>>()?;
    let key = PrivateKey::from_der(signed.key.serialized_der())?;
    let mut store = KeyStore::new();
    let entry = KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new(name, key, certificates));
    // The label has characters of 16 bits.
    store.add_entry(&name.replace(|it: char| it.len_utf16() > 1, "_"), entry);
    store
        .writer(PASSWORD)
        .encryption_algorithm(EncryptionAlgorithm::PbeWithShaAnd3KeyTripleDesCbc)
        .encryption_iterations(ITERATIONS)
        .mac_algorithm(MacAlgorithm::HmacSha1)
        .mac_iterations(ITERATIONS)
        .write()
}
