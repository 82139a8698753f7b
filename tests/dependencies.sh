#!/usr/bin/env bash
# Checks the licences, the duplicates and the sources of all dependencies against `deny.toml`. Installs `cargo deny` if it is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
version=0.19.0 tools=$PWD/target/deny
PATH=$PATH:$tools/bin
if ! command -v cargo-deny >/dev/null; then
    if command -v micromamba >/dev/null; then
        micromamba create -y -q -p "$tools" -c conda-forge "cargo-deny=$version"
    else
        cargo install --locked --version "$version" --root "$tools" cargo-deny
    fi
fi
cargo-deny --locked --workspace check licenses bans sources
