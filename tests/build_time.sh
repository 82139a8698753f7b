#!/usr/bin/env bash
# Compares the processor time of the tests and of the program's build with that of an earlier commit.
#
#     tests/build_time.sh [COMMIT]
#
# It clones COMMIT (by default the last release) and HEAD afresh, so changes that are not committed do not count. The time is
# user and system time, which other programs on the machine change far less than the time by the clock. A run takes about an
# hour of it.
set -euo pipefail
cd "$(dirname "$0")/.."
earlier=${1:-a5e9f02}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Nothing that was built elsewhere may be used.
unset CARGO_TARGET_DIR CARGO_BUILD_BUILD_DIR
export RUSTC_WRAPPER=

seconds() { # seconds COMMAND... : its processor time; its output only if it fails
    local TIMEFORMAT='%U %S' LC_NUMERIC=C
    if ! { time "$@" >"$work/log" 2>&1; } 2>"$work/time"; then
        tail -n 40 "$work/log" >&2
        echo "build_time: failed in $PWD: $*" >&2
        return 1
    fi
    awk '{ print $1 + $2 }' "$work/time"
}

measure() { # measure NAME COMMIT : writes the seconds to build the tests, to run them, and to install
    local commit
    commit=$(git rev-parse --verify "$2^{commit}")
    echo "measuring $2" >&2
    git clone -q --no-checkout . "$work/$1"
    (
        cd "$work/$1"
        git checkout -q --detach "$commit"
        cargo fetch -q --locked
        seconds cargo test --workspace --no-run
        seconds cargo test --workspace
        rm -rf target
        seconds cargo install --locked --path adapters/cli --root target/installed
    ) >"$work/$1.seconds"
    rm -rf "${work:?}/$1"
}

measure earlier "$earlier"
measure head HEAD
paste "$work/earlier.seconds" "$work/head.seconds" | awk -v earlier="$earlier" '
    function row(name, old, new) { printf "%-44s %9.0f %9.0f %6.2f\n", name, old, new, new / old }
    { old[NR] = $1; new[NR] = $2 }
    END {
        printf "%-44s %9s %9s %6s\n", "processor seconds", earlier, "HEAD", "ratio"
        row("cargo test --workspace", old[1] + old[2], new[1] + new[2])
        row("  building", old[1], new[1])
        row("  running, with documentation tests", old[2], new[2])
        row("cargo install --locked --path adapters/cli", old[3], new[3])
    }'
