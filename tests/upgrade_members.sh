#!/usr/bin/env bash
# Upgrades groups of `Member`s from the library of the release 0f928d78 to this one, in each mode and under load. It needs that
# release's commit in the repository. The tests are in released/members.
set -euo pipefail
cd "$(dirname "$0")/.."
library=target/released/library
rm -rf $library && mkdir -p $library
git archive 0f928d78 | tar -x -C $library
package=(--manifest-path tests/released/members/Cargo.toml)
export CARGO_TARGET_DIR=target/released/members
cargo fmt "${package[@]}" --check
cargo clippy "${package[@]}" --all-targets -- -D warnings
cargo test "${package[@]}"
