#!/usr/bin/env bash
# Writes the API of all library crates as rustdoc's JSON, one file a crate, and prints the folder with the files.
# `quorate_heapless.json` is the library without an allocator, and `features` lists the features of each crate.
#
#   tests/released/tools/api.sh [COMMIT]      of a commit, which is done only once, or of the working tree
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$(realpath -m "${CARGO_TARGET_DIR:-target}")/api
crates=(quorate quorate-{host,std,tokio,http,sim,flash})
packages=("${crates[@]/#/--package=}")
out=$work/present

if [ $# -eq 1 ]; then
    commit=$(git rev-parse --short=12 "$1^{commit}")
    out=$work/$commit-$(rustc --version | cut -d' ' -f2)
    [ ! -e "$out/features" ] || { echo "$out"; exit; }
    rm -rf "$work/source" && mkdir -p "$work/source"
    git archive "$commit" | tar -xm -C "$work/source"
    cd "$work/source"
fi

# Only an unstable option makes rustdoc write JSON. `cargo semver-checks` needs the private and the hidden items.
export CARGO_TARGET_DIR=$work/build RUSTC_BOOTSTRAP=1 CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0
export RUSTDOCFLAGS='-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow'
rm -rf "$out" "$CARGO_TARGET_DIR/doc" && mkdir -p "$out"
cargo doc --quiet --locked --no-deps --lib --package quorate --no-default-features --features heapless,serde
mv "$CARGO_TARGET_DIR/doc/quorate.json" "$out/quorate_heapless.json"
cargo doc --quiet --locked --no-deps --lib "${packages[@]}" \
    --features quorate/serde,quorate/arbitrary,quorate/defmt,quorate-sim/swarm,quorate-std/authority,quorate-tokio/authority
mv "$CARGO_TARGET_DIR"/doc/*.json "$out"
# All trees share the builds of other people's crates. Cargo could take the rest for that of the working tree.
[ $# -eq 0 ] || cargo clean --quiet "${packages[@]}"
cargo metadata --no-deps --format-version 1 | python3 -c '
import json, sys
for crate in json.load(sys.stdin)["packages"]:
    if crate["name"] in sys.argv:
        for feature in crate["features"]:
            print(crate["name"] + "/" + feature)' "${crates[@]}" | LC_ALL=C sort >"$out/features.new"
mv "$out/features.new" "$out/features"
echo "$out"
