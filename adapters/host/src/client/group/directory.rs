//! What the directory of a cluster answers.

use super::refused;
use crate::client::session::Failure;
use crate::group::cluster::directory::{MOST, Response};

/// How many groups were created or removed.
pub fn changed_in(response: Response) -> Result<u32, Failure> {
    match response {
        Response::Done { changed } => Ok(changed),
        Response::WasRemoved(group) => refused(&format!(
            "group {group} was removed, and its number is never used again; choose other numbers"
        )),
        Response::TooMany => refused(&format!(
            "there would be more than {MOST} groups; remove some, or use other nodes"
        )),
        Response::TooScattered => refused(
            "the numbers of removed groups are too scattered to be remembered; remove neighbours first",
        ),
        _ => refused("the numbers of these groups are not possible; choose others"),
    }
}
