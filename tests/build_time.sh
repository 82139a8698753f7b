#!/usr/bin/env bash
# Compares the processor time of the tests and of the program's build with that of an earlier commit.
#
#     tests/build_time.sh [COMMIT [tests | program]]
#
# It clones COMMIT (by default the last release) and HEAD afresh, so changes that are not committed do not count. The time is
# user and system time. Both commits are built at the same time, because the speed of a shared machine varies by a third. A whole
# run takes more than an hour of processor time.
set -euo pipefail
cd "$(dirname "$0")/.."
earlier=${1:-a20b3d8f} what=${2:-all}
[[ $what =~ ^(all|tests|program)$ ]] || { echo "build_time: expected tests or program, not $what" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Nothing that was built elsewhere may be used.
unset CARGO_TARGET_DIR CARGO_BUILD_BUILD_DIR
export RUSTC_WRAPPER=

clone() { # clone NAME COMMIT
    git clone -q --no-checkout . "$work/$1"
    git -C "$work/$1" checkout -q --detach "$(git rev-parse --verify "$2^{commit}")"
    (cd "$work/$1" && cargo fetch -q --locked)
}

measure() ( # measure NAME COMMAND... : writes its processor time; shows its output only if it fails
    name=$1 TIMEFORMAT='%U %S' LC_NUMERIC=C
    shift
    cd "$work/$name"
    if ! { time "$@" >"$work/$name.log" 2>&1; } 2>"$work/$name.time"; then
        tail -n 40 "$work/$name.log" >&2
        echo "build_time: failed for $name: $*" >&2
        return 1
    fi
)

together() { # together COMMAND...
    measure earlier "$@" &
    measure head "$@"
    wait $!
}

row() { # row TITLE
    paste "$work/earlier.time" "$work/head.time" |
        awk -v title="$1" '{ printf "%-44s %9.0f %9.0f %6.2f\n", title, $1 + $2, $3 + $4, ($3 + $4) / ($1 + $2) }'
}

clone earlier "$earlier"
clone head HEAD
printf '%-44s %9s %9s %6s\n' "processor seconds" "$earlier" HEAD ratio
if [ "$what" != program ]; then
    together cargo test --workspace --no-run
    row "cargo test --workspace, building"
    # One after the other: a node that stands still for a second loses its leadership.
    measure earlier cargo test --workspace
    measure head cargo test --workspace
    row "cargo test --workspace, running"
    rm -rf "$work"/*/target
fi
if [ "$what" != tests ]; then
    together cargo install --locked --path adapters/cli --root target/installed
    row "cargo install --locked --path adapters/cli"
    rm -rf "$work/head/target"
    measure head cargo install --locked --path adapters/cli --root target/installed --no-default-features
    row "the same, HEAD without sim and demos"
fi
