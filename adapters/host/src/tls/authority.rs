//! Makes certificates in memory.

use super::{Error, Identity, Role, name_in};
use quorate::id::GroupId;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use std::fmt;

/// Makes the certificates of a group whose nodes and clients run in one process, as in a test. It needs the feature `authority`.
///
/// Its key and those of its identities never leave the memory. For nodes in several processes, make the certificates with
/// `quorate keys`, and pass them to [`Identity::load`] or [`Identity::from_pem`].
///
/// ```
/// use quorate::id::{GroupId, NodeId};
/// use quorate_host::tls::{Authority, Role};
///
/// let authority = Authority::generate(1)?;
/// let (node, client) = (authority.node(2)?, authority.client(Role::Read)?);
/// assert!(node.check_as_node(GroupId::new(1), Some(NodeId::new(2))).is_ok());
/// assert!(node.check_as_node(GroupId::new(1), Some(NodeId::new(3))).is_err());
/// assert!(client.check_as_node(GroupId::new(1), None).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Authority {
    group: GroupId,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority(group {})", self.group)
    }
}

fn failed(error: rcgen::Error) -> Error {
    let advice = "check that the operating system gives random numbers";
    Error::of("the authority".as_ref(), format_args!("cannot make a key ({error}); {advice}"))
}

impl Authority {
    /// A new authority for the group with this [number](crate::config::GroupSetup::id), which is 1 unless you have chosen another.
    ///
    /// # Errors
    /// [`Error`] if the operating system has no randomness.
    pub fn generate(group: u64) -> Result<Self, Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Quorate authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = KeyPair::generate().and_then(|key| CertifiedIssuer::self_signed(params, key));
        Ok(Self { group: GroupId::new(group), issuer: issuer.map_err(failed)? })
    }

    /// A new identity for the node with this number.
    ///
    /// # Errors
    /// As [`generate`](Self::generate).
    pub fn node(&self, id: u64) -> Result<Identity, Error> {
        self.sign(&[&format!("node-{id}"), "node"])
    }

    /// A new identity for a client with this role.
    ///
    /// # Errors
    /// As [`generate`](Self::generate).
    pub fn client(&self, role: Role) -> Result<Identity, Error> {
        self.sign(&[role.word()])
    }

    fn sign(&self, names: &[&str]) -> Result<Identity, Error> {
        let names = Vec::from_iter(names.iter().map(|it| name_in(self.group, it)));
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed)?;
        Identity::from_pem(certificate.pem() + &key.serialize_pem(), self.issuer.pem())
    }
}
