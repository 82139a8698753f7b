//! A CA for one run.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, Error, IsCa, KeyPair};

pub(crate) const DOMAIN: &str = "group-1.quorate.internal";

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new() -> Result<Self, Error> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate()?).map(Self)
    }

    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for `node-2` or `administer`, with its key.
    pub(crate) fn identity(&self, name: &str) -> Result<String, Error> {
        let key = KeyPair::generate()?;
        let certificate =
            CertificateParams::new([format!("{name}.{DOMAIN}")])?.signed_by(&key, &self.0)?;
        Ok(certificate.pem() + &key.serialize_pem())
    }
}
