#!/usr/bin/env bash
# Compares the processor time of the tests, of the program's build and of `.ci/run` with that of an earlier commit.
#
#     tests/build_time.sh [COMMIT [PART...]]      the parts are core, tests, program and ci; without any, the first three
#
# It clones COMMIT (by default the last release) and HEAD afresh, so changes that are not committed do not count. The time is
# user and system time. Both commits are built at the same time, because the speed of a shared machine varies by a third. A whole
# run takes more than an hour of processor time.
set -euo pipefail
cd "$(dirname "$0")/.."
earlier=${1:-$(<tests/released/newest.txt)}
parts=("${@:2}")
[ ${#parts[@]} -gt 0 ] || parts=(core tests program)
for part in "${parts[@]}"; do
    [[ $part =~ ^(core|tests|program|ci)$ ]] || { echo "build_time: expected core, tests, program or ci, not $part" >&2; exit 2; }
done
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

in_turn() { # in_turn COMMAND... : for a command with real nodes, because a node that stands still for a second loses its leadership
    measure earlier "$@"
    measure head "$@"
}

part_core() {
    together cargo test -p quorate --lib
    row "cargo test -p quorate --lib"
}

part_tests() {
    together cargo test --workspace --no-run
    row "cargo test --workspace, building"
    in_turn cargo test --workspace
    row "cargo test --workspace, running"
}

part_program() {
    together cargo install --locked --path adapters/cli --root target/installed
    row "cargo install --locked --path adapters/cli"
    rm -rf "$work/head/target"
    measure head cargo install --locked --path adapters/cli --root target/installed --no-default-features
    row "the same, HEAD without sim and demos"
}

part_ci() {
    in_turn .ci/run
    row ".ci/run"
}

clone earlier "$earlier"
clone head HEAD
printf '%-44s %9s %9s %6s\n' "processor seconds" "$earlier" HEAD ratio
for part in "${parts[@]}"; do
    "part_$part"
    for name in earlier head; do git -C "$work/$name" clean -qdfx; done
done
