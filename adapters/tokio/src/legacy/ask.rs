//! Requests to one node, without TLS.

use crate::{Asker, Failure, GroupId, Status};
use std::time::Duration;

/// [`Asker::status`], without TLS.
///
/// # Errors
/// [`Failure`].
pub async fn status(address: &str, group: GroupId, within: Duration) -> Result<Status, Failure> {
    Asker::default().status(address, group, within).await
}

/// [`Asker::answer`], without TLS.
pub async fn answer(
    address: &str,
    group: GroupId,
    within: Duration,
    number: u64,
) -> Option<String> {
    Asker::default().answer(address, group, within, number).await
}
