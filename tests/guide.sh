#!/usr/bin/env bash
# Follows a guide as its reader would: writes its files, runs its commands in one shell, and compares what they print with the
# blocks of text. Ends with `guide: ok`.
#
#   tests/guide.sh PAGE...        such as docs/tutorial.md docs/tutorial-loop.md
#
# | a block | is |
# |---|---|
# | after `<!-- FILE -->` | the content of that file |
# | of `diff` after `<!-- FILE -->` | changes of that file, separated by `@@`. The former lines of each must occur exactly once |
# | of `sh` | commands |
# | of `text` | the last lines that the commands before it have printed to standard output |
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
ln -s "$root" "$home/quorate" # The reader's clone.

# These three run in the reader's shell, and take the block from standard input.
write() {
    mkdir -p "$(dirname "$1")"
    cat >"$1"
}
change() {
    local -
    set +x
    python3 -c '
import pathlib, sys
file = pathlib.Path(sys.argv[1])
text = "\n" + file.read_text()
for hunk in sys.stdin.read().split("@@\n"):
    lines = hunk.splitlines(keepends=True)
    old = "\n" + "".join(line[1:] for line in lines if line[0] in " -")
    new = "\n" + "".join(line[1:] for line in lines if line[0] in " +")
    if text.count(old) != 1:
        sys.exit(f"guide: {file} has these lines {text.count(old)} times:{old}")
    text = text.replace(old, new)
file.write_text(text[1:])' "$1"
}
expect() {
    cat >"$home/expected"
    tail -n "$(wc -l <"$home/expected")" "$home/printed" | diff "$home/expected" - >&2 ||
        { echo "guide: the program prints something else than the page says" >&2 && exit 1; }
}

{
    declare -f write change expect
    declare -p home
    echo "trap 'kill -9 \$(jobs -p) 2>/dev/null || true' EXIT"
    awk '
        /^<!-- .* -->$/ { file = $2; next }
        /^```/ && !inside {
            inside = 1
            is_shell = (file == "" && $0 == "```sh")
            reader = (file != "") ? ($0 == "```diff" ? "change " : "write ") file : ($0 == "```text" ? "expect" : "")
            if (reader != "") print reader " <<\"END OF BLOCK\""
            next
        }
        /^```/ { if (reader != "") print "END OF BLOCK"; inside = 0; file = ""; next }
        inside && (is_shell || reader != "")' "$@"
} >"$home/commands"
grep -q '^expect <<' "$home/commands" || { echo "guide: $* does not say what its program prints"; exit 1; }
cd "$home"
CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$home/target} bash -eux -o pipefail "$home/commands" >>"$home/printed" </dev/null ||
    { cat "$home/printed" && echo "guide: failed" && exit 1; }
cat "$home/printed"
echo "guide: ok"
