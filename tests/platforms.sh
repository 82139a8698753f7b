#!/usr/bin/env bash
# Type-checks the crates for the platforms that the README names. It links nothing and runs no test. Ends with `platforms: ok`.
#
#   tests/platforms.sh [PART...]      without an argument all parts
#
#   core    The core with its oldest Rust: with all features, and without an allocator.
#   hosts   The other published crates with their oldest Rust.
#   macos   The same crates for macOS on Arm, with the present Rust.
#
# The oldest Rust is the `rust-version` of the package. It comes from conda-forge if micromamba is installed, and otherwise from rustup.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}
hosts=(--package=quorate-{member,host,std,tokio,http,sim,flash,cli} --features quorate-host/authority)

fail() { echo "platforms: $*" >&2 && exit 1; }

oldest_rust() { # oldest_rust TABLE: from here on, cargo is of the `rust-version` in this table of Cargo.toml
    local version tools
    version=$(awk -F'"' -v table="[$1]" '/^\[/ { here = ($0 == table) } here && /^rust-version/ { print $2 }' Cargo.toml)
    grep -qF "Rust $version for" README.md || fail "the README does not name Rust $version"
    if command -v micromamba >/dev/null; then
        tools=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/rust-$version
        [ -x "$tools/bin/cargo" ] || micromamba create -y -q -p "$tools" -c conda-forge "rust=$version"
        export PATH=$tools/bin:$PATH
    else
        rustup toolchain install "$version" --profile minimal
        export RUSTUP_TOOLCHAIN=$version
    fi
    rustc --version | grep "^rustc $version\." || fail "\`rustc\` is not of version $version"
    export CARGO_TARGET_DIR=$target/rust-$version
}

part_core() {
    oldest_rust package
    cargo check --locked -p quorate -p quorate-tour --all-features
    cargo check --locked -p quorate --no-default-features --features heapless
}

part_hosts() {
    oldest_rust workspace.package
    cargo check --locked "${hosts[@]}"
}

part_macos() {
    rustup target add aarch64-apple-darwin
    # The C files of the dependencies need Apple's headers. No type depends on them, so `true` stands in for the C compiler.
    [ "$(uname)" = Darwin ] || export CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true
    cargo check --locked "${hosts[@]}" --target aarch64-apple-darwin
}

[ $# -gt 0 ] || set -- core hosts macos
for part; do
    declare -F "part_$part" >/dev/null || fail "there is no part \`$part\`; the first lines of this script list them"
    echo "== $part"
    ("part_$part")
done
echo "platforms: ok"
