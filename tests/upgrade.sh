#!/usr/bin/env bash
# Upgrades groups of real processes node by node under load, goes back, and upgrades them for good. No
# acknowledged write may be lost, and no lease granted twice. The last line is `upgrade: ok`.
#
#   tests/upgrade.sh OLD NEW [KIND...]
#
# OLD and NEW are two builds of the program: a release, and a later version. The kinds are raft, unmerged,
# council, hybrid and many. Without any, it takes all that OLD has. The steps are in released/tools/upgrade.py.
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,8s/^# \{0,1\}//p' "$0"; exit 2; }
exec python3 -B "$(dirname "$0")/released/tools/upgrade.py" "$@"
