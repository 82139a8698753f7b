#!/usr/bin/env bash
# Builds the program of a commit, which is done only once, and prints its path. A debug build without the simulator takes least time.
#
#   tests/released/tools/program.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/../../.."
commit=$(git rev-parse --short=12 "$1^{commit}")
work=$(realpath -m "${CARGO_TARGET_DIR:-target}")/released
program=$work/quorate-$commit

if [ ! -x "$program" ]; then
    echo "building the program of $1, which takes some minutes" >&2
    rm -rf "$work/source" && mkdir -p "$work/source"
    git archive "$commit" | tar -xm -C "$work/source"
    cd "$work/source"
    CARGO_TARGET_DIR=$work/build CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --quiet --locked --package quorate-cli --no-default-features
    mv "$work/build/debug/quorate" "$program"
fi
echo "$program"
