//! The key `max_command_bytes`, of `[consensus_group]` or of `[groups]`.

use super::{File, Wrong, wrong};
use crate::service::size::ALLOWED;

/// Its value, if the file has one.
pub(super) fn read(file: &File) -> Result<Option<usize>, Wrong> {
    let of_one =
        file.consensus_group.as_ref().and_then(|it| it.get_ref().max_command_bytes.as_ref());
    let of_many = file.groups.as_ref().and_then(|it| it.get_ref().max_command_bytes.as_ref());
    let Some(value) = of_one.or(of_many) else { return Ok(None) };
    let (bytes, least, most) = (*value.get_ref(), ALLOWED.start(), ALLOWED.end());
    if !ALLOWED.contains(&bytes) {
        return Err(wrong(
            value,
            format!("max_command_bytes is {bytes}; give one from {least} to {most}"),
        ));
    }
    Ok(Some(bytes))
}
