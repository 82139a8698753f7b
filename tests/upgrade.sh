#!/usr/bin/env bash
# Upgrades groups of real processes node by node under load, goes back, and upgrades them for good. No
# acknowledged write may be lost, and no lease granted twice. The last line is `upgrade: ok`.
#
#   tests/upgrade.sh [OLD] NEW [KIND...]
#
# OLD and NEW are two builds of the program: a release, and a later version. Without OLD, the script builds the newest
# release once, which needs its commit in the repository. The kinds are raft, unmerged, council, hybrid, many and
# hybrid-many. Without any, it takes all that OLD has. The steps are in released/tools/upgrade.py.
set -euo pipefail
release=$(<"$(dirname "$0")/released/newest.txt")
tools=$(dirname "$0")/released/tools
[ $# -ge 1 ] || { sed -n '2,9s/^# \{0,1\}//p' "$0"; exit 2; }
[ -f "$1" ] && [ -x "$1" ] || { echo "upgrade: $1 is no program" >&2; exit 2; }
if [[ ${2:-} != */* && ! -f ${2:-} ]]; then
    old=$("$tools/program.sh" "$release")
    set -- "$old" "$@"
fi
exec python3 -B "$tools/upgrade.py" "$@"
