//! The form in which a certificate is saved with its key.

use super::authority::Signed;
use pem::{EncodeConfig, LineEnding, Pem};

pub(super) fn pem(signed: &Signed) -> Vec<u8> {
    let form = EncodeConfig::new().set_line_ending(LineEnding::LF);
    let certificates = signed.shown.iter().map(|it| Pem::new("CERTIFICATE", it.to_vec()));
    let text: String = certificates.map(|it| pem::encode_config(&it, form)).collect();
    (text + &signed.key.serialize_pem()).into_bytes()
}
