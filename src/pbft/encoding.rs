//! The encoding of messages and writes. That of values, checkpoints and claims is also what members sign.

use super::{
    Checkpoint, Message, Phase, Prepared, Scope, Stable, Status, Value, ViewChange, Vote, Write,
};
use crate::impl_codec;

impl_codec!(struct Value { digest, stamp });
impl_codec!(struct Checkpoint { index, state, stamp });
impl_codec!(struct Stable { checkpoint, signers });
impl_codec!(struct Prepared { view, index, value, signers });
impl_codec!(struct ViewChange { view, stable, claims });
impl_codec!(struct Vote { phase, view, index, value });
impl_codec!(struct Status { view, is_active, changes, stable, committed, prepared });
impl_codec!(struct Scope { group, configuration, epoch, attempt });
impl_codec!(enum Phase { 0 => Prepare, 1 => Commit });
impl_codec!(enum Message { 0 => Vote(vote), 1 => Checkpoint(checkpoint), 2 => Status(status) });
impl_codec!(enum Write {
    0 => Accepted { view, index, value },
    1 => Prepared(prepared),
    2 => Stable(stable),
    3 => Left { view },
    4 => Entered { view, opened },
});
