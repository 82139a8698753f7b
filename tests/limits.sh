#!/usr/bin/env bash
# Each variable of `src/limits.rs` builds at both ends of its range, and stops the build beyond them. Only that file is compiled.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cp "$(dirname "$0")/../src/limits.rs" "$folder"
cat >"$folder/lib.rs" <<'RUST'
pub mod limits;
pub mod id { pub struct Members; impl Members { pub const MOST: usize = 32; } }
pub mod machine { pub enum Refused { Full(crate::limits::Limit) } }
pub mod quorum { pub const fn byzantine(members: usize) -> usize { members } }
impl std::fmt::Display for machine::Refused { fn fmt(&self, _: &mut std::fmt::Formatter) -> std::fmt::Result { Ok(()) } }
RUST
rustc=$(rustc --print sysroot)/bin/rustc
build() { env "QUORATE_$1=$2" "$rustc" --edition 2024 --crate-type lib --emit metadata -A warnings --out-dir "$folder" "$folder/lib.rs" 2>&1; }
refuses() { [[ $(build "$1" "$2") == *"is $3"*"QUORATE_$1"* ]] || { echo "QUORATE_$1=$2 is not refused as $3"; exit 1; }; }

for range in MEMBERS:1:32 ENTRIES:16:65536 WINDOW:6:256 RUNS:16:1024 SESSIONS:1:4096 LEASES:1:16384 SNAPSHOT:3316:1048576 NAME:1:47 BATCH:3:16 COMMAND:48:512 \
    FRAME:384:1232 SLOTS:4:16 REQUESTS:4:16 PROOF:1:512 PAYLOAD:701:65536 DOCUMENT:256:65536 VALUES:8:4096 PART:2:64 ACTORS:4:256 TEXT:1:1024; do
    IFS=: read -r name least most <<<"$range"
    build "$name" "$least"
    build "$name" "$most"
    refuses "$name" $((least - 1)) "too low"
    refuses "$name" $((most + 1)) "too high"
done
refuses SLOTS four "not a number"
echo "limits: ok"
