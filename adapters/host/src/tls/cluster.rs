//! Lets a client that looks for a node of its group accept a node of a cluster, whose certificate names group 0.

use super::any_node;
use quorate::id::GroupId;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

/// How the name that [all nodes of a group](any_node) have begins. The name of one node begins otherwise, so no member accepts a node
/// of a cluster as another member.
const ANY_NODE: &str = "node.group-";

/// The usual verifier, which does all checks. It is asked for a second name if the first one fails.
#[derive(Debug)]
pub(super) struct OrOfCluster(pub(super) Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for OrOfCluster {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verify = |name| self.0.verify_server_cert(own, others, name, ocsp, now);
        let cluster = any_node(GroupId::ZERO);
        verify(name).or_else(|error| match name.to_str().starts_with(ANY_NODE) {
            true => verify(&cluster).map_err(|_| error),
            false => Err(error),
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
