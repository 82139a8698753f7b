//! The headline: what a host's proposal costs whole members, beside raft-rs, which encodes its messages and writes no file.

use super::{Bench, INSTRUCTIONS, PERIOD, Rows, theirs, traffic};
use crate::child::Cost;
use crate::row::Row;

pub(super) fn rows(bench: &mut Bench) -> Rows {
    let alone = theirs("raft-rs 0.7.0", "raft-rs plain-wire 3 1 1", 16_384, 43_707.0);
    let batched = theirs("raft-rs, its best", "raft-rs multi-wire 3 64 16", 32_768, 6_877.0);
    let mut rows = vec![
        bench.beside(("member", "n3 b1 d1"), ("ours member 3 1 1", PERIOD), &alone)?,
        bench.beside(("member", "n3 b64 d16"), ("ours member 3 64 16", 2 * PERIOD), &batched)?,
        traffic(("member", "n3 b1 d1"), "ours member 3 1 1", false)?,
        traffic(("member", "n3 b64 d16"), "ours member 3 64 16", true)?,
    ];

    let raft = bench.counter.cost(Cost::Instructions, "ours member 4 64 16", 2 * PERIOD)?;
    let hybrid =
        bench.counter.cost(Cost::Instructions, "ours hybrid-member 4 64 16", 2 * PERIOD)?;
    let row = Row::new("member", "n4 b64 d16 hybrid, normal commands", INSTRUCTIONS, hybrid);
    rows.push(row.beside(Some(("members with Raft alone".to_owned(), raft))));

    // After the first snapshot all buffers have their final size.
    let peer = theirs("raft-rs 0.7.0", "raft-rs plain-wire 3 1 1", 8_192, 31.0);
    let peer = bench.peer(Cost::Allocations, &peer)?;
    for (shape, words, peer) in [("n3 b1 d1", "3 1 1", peer), ("n3 b64 d16", "3 64 16", None)] {
        let load = format!("ours member {words} after 36000");
        let ours = bench.counter.cost(Cost::Allocations, &load, 4_096)?;
        rows.push(Row::new("member", shape, "allocations per commit", ours).beside(peer));
    }
    Ok(rows)
}
