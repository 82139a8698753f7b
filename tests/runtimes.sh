#!/usr/bin/env bash
# Runs one group of each kind whose nodes have different runtimes: threads, tokio, the example `own_runtime` and, if it is
# given, an earlier release. Each node is killed under load and returns on another runtime. The last line is `runtimes: ok`.
#
#   tests/runtimes.sh PROGRAM target/debug/examples/own_runtime [RELEASE]
#
# `cargo test --workspace` builds the example. The steps are in released/tools/runtimes.py.
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,7s/^# \{0,1\}//p' "$0"; exit 2; }
exec python3 -B "$(dirname "$0")/released/tools/runtimes.py" "$@"
