#!/usr/bin/env bash
# Runs the shell blocks of manual pages, in order, as a reader would who pastes them into one shell.
# A command that fails, or an answer that takes too long, fails the page. So does a node whose log says that it ended with an error.
# Ends with `pages: ok`.
#
#   tests/pages.sh PROGRAM PAGE...        such as target/release/quorate docs/operating.md
set -euo pipefail
program=$(realpath "$1") && shift
end() { # end GROUP: ends the processes of a group, and waits until they no longer write
    kill -- "-$1" 2>/dev/null || return 0
    for _ in {1..100}; do
        kill -0 -- "-$1" 2>/dev/null || return 0
        sleep 0.1
    done
    kill -9 -- "-$1" 2>/dev/null || true
    sleep 0.5
}
for page in "$@"; do
    page=$(realpath "$page")
    home=$(mktemp -d)
    mkdir "$home/bin" "$home/work" && ln -s "$program" "$home/bin/quorate"
    awk '/^```/ { inside = ($0 == "```sh"); next } inside' "$page" >"$home/page.sh"
    [ -s "$home/page.sh" ] || { echo "pages: $page has no shell blocks"; exit 1; }
    echo "== $page"
    # `timeout` leads a process group, in which are also the nodes that the page has started.
    (cd "$home/work" && PATH=$home/bin:$PATH exec timeout 120 bash -eux -o pipefail "$home/page.sh") &
    group=$!
    if ! wait "$group"; then
        tail -n 5 "$home"/work/*.log 2>/dev/null || true
        end "$group"
        echo "pages: $page failed; see its last command above"
        exit 1
    fi
    end "$group"
    # A node runs in the background, so its end fails no command of the page.
    if grep -rE --include '*.log' '^quorate: |^[^ ]+ ERROR ' "$home/work"; then
        echo "pages: a node of $page has ended with an error; see its line above"
        exit 1
    fi
    rm -rf "$home"
done
echo "pages: ok"
