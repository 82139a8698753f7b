#!/usr/bin/env bash
# Compares the public API of every library crate with that of the newest release, by `cargo semver-checks`. The last line
# is `semver: ok`. It needs the release's commit in the repository, so a shallow clone will not do.
#
#   tests/semver.sh [CRATE...]      all library crates, or only these
set -euo pipefail
cd "$(dirname "$0")/.."
release=$(<tests/released/newest.txt)
version=0.51.0 # It reads only some formats of rustdoc's JSON, so a later compiler may need a later version.
tools=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/cargo-semver-checks-$version

PATH=$tools/bin:$PATH
if [ "$(cargo-semver-checks --version 2>/dev/null)" != "cargo-semver-checks $version" ]; then
    # Its own manifest optimises all dependencies even with `--debug`, which takes longer than many runs.
    nice -n 5 cargo install cargo-semver-checks --version "$version" --locked --debug --root "$tools" \
        --config 'profile.dev.package."*".opt-level=0' --config 'profile.dev.package."*".debug-assertions=false' \
        --config profile.dev.debug=false --config profile.dev.incremental=false
fi

crates=("$@")
[ $# -gt 0 ] || crates=(quorate quorate-heapless quorate-{host,std,tokio,http,sim,flash})
# The tool could document each crate by itself, but would build all dependencies anew for each of them.
old=$(tests/released/tools/api.sh "$release")
new=$(tests/released/tools/api.sh)

failed=()
gone=$(LC_ALL=C comm -23 "$old/features" "$new/features")
[ -z "$gone" ] || { printf 'features that are gone:\n%s\n' "$gone"; failed+=(features); }
for crate in "${crates[@]}"; do
    file=${crate//-/_}.json
    [ -e "$old/$file" ] || { echo "semver: $crate is no library crate of the release" >&2; exit 2; }
    if [ "$crate" = quorate-host ]; then
        # Some of its types have moved into the core, where the tool would not look.
        file=quorate_host.inlined
        for folder in "$old" "$new"; do tests/released/tools/inline.py "$folder" >"$folder/$file"; done
    fi
    echo "== $crate"
    # Whatever the version says: additions are allowed, and nothing else.
    cargo-semver-checks semver-checks --release-type minor \
        --baseline-rustdoc "$old/$file" --current-rustdoc "$new/$file" || failed+=("$crate")
done
[ ${#failed[@]} -eq 0 ] || { echo "semver: failed: ${failed[*]}"; exit 1; }
echo "semver: ok"
