#!/usr/bin/env bash
# Installs Quorate in each way that the README offers, and from the packed crates. The commands and the dependencies are taken out
# of the README. Ends with `install: ok`.
#
#   tests/install.sh [PART...]        without an argument all parts, in this order
#
#   first     The README's first two commands: the tour, and the tests of the core.
#   program   The README's `cargo install`. It is the release build of this checkout, so it also leaves target/release/quorate.
#   demo      The README's `quorate demo`, with what `program` has installed.
#   more      The demos under "More to try", also with that program.
#   examples  The commands of cargo there.
#   git       The README's `cargo install --git` with a local URL.
#   crates    `cargo install` of what `cargo package` packs.
#   library   The README's example in a new crate, with the README's dependencies.
#   sources   The same example with dependencies from a git URL, and from the packed crates.
#   tutorial  Both parts of the tutorial, in a new crate with the dependencies that it prints.
#
# The last five parts build without optimisation, in one folder, so that they share the third-party crates. No part installs into
# the user's own folder of programs. The README's `cargo test --workspace` is a step of `.ci/run`.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR=$target
home=$(mktemp -d)
# Cargo names its copies of a repository after the last part of the URL.
repository=quorate-install-$$
trap 'rm -rf "$home" "${CARGO_HOME:-$HOME/.cargo}"/git/{db,checkouts}/"$repository"-*' EXIT

fail() { echo "install: $*" >&2 && exit 1; }

block() { # block HEADING LANGUAGE: prints the README's blocks of code in this language under this heading
    awk -v heading="## $1" -v fence='```'"$2" '
        /^```/ { inside = ($0 == fence); next }
        /^## / { here = ($0 == heading) }
        here && inside' "$root/README.md" | grep '' || fail "the README has no block of $2 under \"$1\""
}

first_screen() { # first_screen START: prints the README's first command that begins like this
    block "Run, test, install" console | grep -m 1 "^$1" || fail "the README's first commands lack \`$1\`"
}

run() { # run LINE: runs a line of the README. A demo must end with its verdict.
    echo "\$ $1"
    bash -e -o pipefail -c "$1" </dev/null | tee "$home/printed"
    [[ $1 != "quorate demo"* || $(tail -n 1 "$home/printed") == "demo: ok" ]] || fail "the last line is not \`demo: ok\`"
}

install_into() { # install_into FOLDER: cargo installs there, and the shell finds the program there first
    export CARGO_INSTALL_ROOT=$1 PATH=$1/bin:$PATH
}

installed() { # Fails unless the program is in that folder, and is of this version.
    [ -x "$CARGO_INSTALL_ROOT/bin/quorate" ] || fail "$CARGO_INSTALL_ROOT has no program; the part \`program\` precedes \`demo\` and \`more\`"
    [ "$(quorate --version)" = "quorate $(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")" ] ||
        fail "the installed program is of another version"
}

works() { # A simulated group has no timeouts that an unoptimised program on a busy machine could miss.
    installed
    run "quorate sim run --seeds 0..2 --events 1000 | tail -n 1"
    [[ $(tail -n 1 "$home/printed") == "sim: ok seeds=2 "* ]] || fail "the installed program does not simulate"
}

unoptimised() {
    export CARGO_TARGET_DIR=$target/unoptimised CARGO_INCREMENTAL=0
    export CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_DEBUG=0 CARGO_PROFILE_DEV_DEBUG=0
}

copy() { # copy FOLDER: the tracked files as they are now, which a clone has after the next commit
    mkdir "$1"
    git ls-files -z | tar -c --null --ignore-failed-read -T - | tar -x -C "$1"
}

commit_copy() { # The same as a git repository, unless an earlier part has made it.
    [ ! -d "$home/$repository" ] || return 0
    copy "$home/$repository"
    local git=(git -C "$home/$repository" -c user.name=test -c user.email=test@example.invalid -c commit.gpgsign=false)
    "${git[@]}" init --quiet
    "${git[@]}" add --all --force
    "${git[@]}" commit --quiet --message "All files"
}

part_first() {
    local line
    line=$(first_screen "cargo run -p quorate-tour")
    run "$line"
    [ "$(tail -n 1 "$home/printed")" = "tour: ok" ] || fail "the last line is not \`tour: ok\`"
    line=$(first_screen "cargo test -p quorate ")
    run "$line"
}

part_program() {
    local line
    line=$(first_screen "cargo test --workspace")
    line=$(first_screen "cargo install")
    rm -rf "$target/installed"
    install_into "$target/installed"
    run "$line"
    installed
}

part_demo() {
    local line
    line=$(first_screen "quorate demo")
    install_into "$target/installed"
    installed
    run "$line"
}

more_to_try() { # more_to_try GREP_ARGUMENT...: runs these of the commands
    local line lines
    lines=$(block "More to try" console | grep "$@")
    while read -r line; do run "$line"; done <<<"$lines"
}

part_more() {
    install_into "$target/installed"
    installed
    more_to_try -v '^cargo '
}

part_examples() {
    export BROWSER=true # `cargo doc --open` starts this program.
    more_to_try '^cargo '
}

part_git() {
    local line
    line=$(grep -o 'cargo install[^`]* --git URL[^`]*' README.md) || fail "the README has no \`cargo install --git URL\`"
    line=${line/URL/file://$home/$repository}
    commit_copy
    cd "$home"
    unoptimised
    install_into "$home/named"
    run "$line"
    works
}

part_crates() {
    local file crate
    # The installation below builds the packed files, so `cargo package` need not.
    CARGO_TARGET_DIR=$home/packed cargo package --quiet --workspace --locked --no-verify --allow-dirty
    mkdir -p "$home/crates/.cargo"
    cd "$home/crates"
    echo "[patch.crates-io]" >.cargo/config.toml
    for file in "$home"/packed/package/*.crate; do
        crate=$(basename "${file%-[0-9]*}")
        mkdir "$crate"
        tar -xzf "$file" -C "$crate" --strip-components 1
        # Only the libraries that the program's packed lock file names are needed.
        if tar -xzOf "$home"/packed/package/quorate-cli-*.crate --wildcards '*/Cargo.lock' | grep -x " \"$crate\"," >/dev/null; then
            echo "$crate = { path = \"$crate\" }" >>.cargo/config.toml
        fi
    done
    unoptimised
    # The lock file learns the paths, and keeps the versions of all other crates.
    cargo update --workspace --manifest-path quorate-cli/Cargo.toml
    install_into "$home/from-crates"
    run "cargo install --locked --path quorate-cli"
    works
}

store() { # store NAME DEPENDENCIES: runs the README's example twice in a new crate
    cd "$home"
    cargo new --quiet --vcs none "$1"
    cd "$1"
    echo "$2" >>Cargo.toml
    block Example rust,no_run >src/main.rs
    run "cargo run --quiet -- found"
    [ "$(cat "$home/printed")" = 'None became Some("open")' ] || fail "the README's example has not stored its key"
    run "cargo run --quiet"
    [ "$(cat "$home/printed")" = 'Some("open") became Some("open")' ] || fail "the README's example has not kept its key"
}

part_library() {
    [ "$(block Example rust,no_run | wc -l)" -le 50 ] || fail "the README's example has more than 50 lines"
    commit_copy
    ln -s "$repository" "$home/quorate"
    unoptimised
    store store-path "$(block Example toml | tail -n +2)"
}

part_sources() {
    local crate
    commit_copy
    CARGO_TARGET_DIR=$home/packed cargo package --quiet -p quorate -p quorate-member --locked --no-verify --allow-dirty
    for crate in quorate quorate-member; do
        mkdir "$home/packed/$crate"
        tar -xzf "$home"/packed/package/$crate-[0-9]*.crate -C "$home/packed/$crate" --strip-components 1
    done
    unoptimised
    store store-git "$(printf '%s = { git = "file://%s" }\n' quorate "$home/$repository" quorate-member "$home/$repository")"
    store store-packed "$(printf '%s\n' quorate{,-member}' = "*"' '[patch.crates-io]' \
        'quorate = { path = "../packed/quorate" }' 'quorate-member = { path = "../packed/quorate-member" }')"
}

part_tutorial() {
    unoptimised
    tests/guide.sh docs/tutorial.md docs/tutorial-loop.md
}

[ $# -gt 0 ] || set -- first program demo more examples git crates library sources tutorial
for part; do
    declare -F "part_$part" >/dev/null || fail "there is no part \`$part\`; the first lines of this script list them"
done
for part; do
    echo "== $part"
    start=$SECONDS
    ("part_$part")
    echo "== $part took $((SECONDS - start)) s"
done
echo "install: ok"
