#!/usr/bin/env bash
# Runs the shell blocks of manual pages, in order, as a reader would who pastes them into one shell.
# A command that fails, or an answer that takes too long, fails the page. So does a node that dies: one that ends with a code other than 0
# although the page has sent it no signal, or whose log says that it ended with an error.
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
# These two run in the page's shell. The folder `started` has a file for each node that should run, named after its process.
check_nodes() {
    local - file code
    set +x
    for file in "$started"/*; do
        [ -e "$file" ] && ! builtin kill -0 "${file##*/}" 2>/dev/null || continue
        # 127: the node ran in the foreground, where the page has seen its exit code.
        wait "${file##*/}" 2>/dev/null && code=0 || code=$?
        [[ $code == 0 || $code == 127 ]] || { echo "pages: \`quorate $(<"$file")\` has died with code $code" && exit 1; }
        rm "$file"
    done
}
signal_nodes() { # As `kill`. The nodes that get the signal may end.
    local - target
    set +x
    check_nodes
    for target; do
        [[ $target != %* ]] || target=$(jobs -p "$target")
        rm -f "$started/$target"
    done
    builtin kill "$@"
}
for page in "$@"; do
    page=$(realpath "$page")
    home=$(mktemp -d)
    mkdir "$home/bin" "$home/work" "$home/nodes"
    printf '#!/bin/sh\ncase "$1 $2" in serve\\ * | council\\ serve) echo "$*" >"%s/$$" ;; esac\nexec "%s" "$@"\n' \
        "$home/nodes" "$program" >"$home/bin/quorate"
    chmod +x "$home/bin/quorate"
    grep -qx '```sh' "$page" || { echo "pages: $page has no shell blocks"; exit 1; }
    {
        declare -f check_nodes signal_nodes
        echo "started=$home/nodes; kill() { signal_nodes \"\$@\"; }"
        awk '/^```/ { if (inside) print "check_nodes"; inside = ($0 == "```sh"); next } inside' "$page"
    } >"$home/page.sh"
    echo "== $page"
    # `timeout` leads a process group, in which are also the nodes that the page has started.
    (cd "$home/work" && PATH=$home/bin:$PATH exec timeout 120 bash -eux -o pipefail "$home/page.sh") >"$home/output" 2>&1 &
    group=$!
    if ! wait "$group"; then
        tail -n 5 "$home"/work/*.log 2>/dev/null || true
        end "$group"
        # The commands follow the logs, because CI repeats only the last lines of a step.
        cat "$home/output"
        echo "pages: $page failed; see its last command above"
        exit 1
    fi
    end "$group"
    cat "$home/output"
    # A node runs in the background, so its end fails no command of the page.
    if grep -rE --include '*.log' '^quorate: |^[^ ]+ ERROR |panicked at' "$home/work"; then
        echo "pages: a node of $page has ended with an error; see its line above"
        exit 1
    fi
    rm -rf "$home"
done
echo "pages: ok"
