#!/usr/bin/env bash
# Follows a guide as its reader would: writes its files, runs its commands, and compares what the last command prints with the
# block of text after it. Ends with `guide: ok`.
#
#   tests/guide.sh adapters/firmware/first-board.md
#
# A block after `<!-- FILE -->` is the content of that file.
set -euo pipefail
page=$(realpath "$1") root=$(realpath "$(dirname "$0")/..")
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
ln -s "$root" "$home/quorate" # The reader's clone.
awk -v home="$home" '
    /^<!-- .* -->$/ { file = $2; next }
    /^```/ && !inside { inside = 1; kind = $0; if (file != "") print "cat >" file " <<\"END OF FILE\""; next }
    /^```/ { inside = 0; if (file != "") print "END OF FILE"; file = ""; next }
    inside && (file != "" || kind == "```sh") { print; next }
    inside && kind == "```text" { print >(home "/expected") }' "$page" >"$home/commands"
[ -s "$home/expected" ] || { echo "guide: $page does not say what its program prints"; exit 1; }
cd "$home"
CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$home/target} bash -eux -o pipefail "$home/commands" 2>&1 | tee "$home/printed"
tail -n "$(wc -l <"$home/expected")" "$home/printed" | diff "$home/expected" - ||
    { echo "guide: the program prints something else than the page says"; exit 1; }
echo "guide: ok"
