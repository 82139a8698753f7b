#!/usr/bin/env bash
# Measures the figures of docs/performance.md in one run, and prints each command before its output.
#
#   tests/figures.sh
#
# It needs root, 16 GB of disk, a machine that does nothing else, and Debian's valgrind, linux-perf, qemu-system-arm, etcd-server,
# nats-server and libnats-dev. A benchmark exits with 1 if it misses an aim or has become worse, so the script goes on, and lists these commands at its end.
set -u
cd "$(dirname "$0")/.."
for it in valgrind perf qemu-system-arm etcd nats-server; do
    command -v $it >/dev/null || { echo "figures: \`$it\` is missing; the first lines of this script name its package" >&2 && exit 2; }
done
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
run() {
    printf '\n== %s s: %s\n' $SECONDS "$*"
    "$@" 2>&1 </dev/null || echo "exit code $?: $*" >>"$home/failed"
}
servers=(cargo bench -q -p quorate-cli --profile release --bench servers --)
quorate=target/release/quorate
# With the whole workspace, Cargo uses what `cargo test --workspace` has built.
tested() { run cargo test -q --workspace --test "$1" "$2" -- --include-ignored --nocapture; }

git describe --always --dirty && rustc --version && uname -sr && etcd --version | head -n 1 && nats-server --version
echo "$(nproc) cores of$(sed -n 's/^model name.*://p' /proc/cpuinfo | head -n 1)"

# These two wait most of their time. Their networks reach no registry, so the build comes first.
cargo bench -q -p quorate-cli --profile release --bench servers --no-run || exit
for millis in 100 300; do run tests/distant.py $millis "${servers[@]}" --mixed distant --seconds 10 >"$home/$millis" & done
wait
cat "$home"/{100,300}

run cargo bench -q -p quorate-bench --features quiet

run "${servers[@]}"
run "${servers[@]}" --mixed members --seconds 6
run "${servers[@]}" --mixed aims:300
run tests/speed.sh 0f928d78 new:300 threads:300 lone:2

for clients in 64 256; do run $quorate demo --bft --clients $clients; done

adapters=(--release -p quorate-std -p quorate-tokio)
run cargo build -q "${adapters[@]}" --example on_disk
for size in 200 2000; do run target/release/examples/on_disk --megabytes $size; done
run cargo test -q "${adapters[@]}" --test large_table -- --ignored --nocapture
tested scenarios how_long_a_merge_takes

# These figures are counts, so they may share the processors.
run cargo bench -q -p quorate-bench --features quiet -- growth >"$home/growth" &
tested simulator delays
tested sizes sizes
run cargo test -q -p quorate-tests --test sizes --no-default-features --features heapless -- --nocapture
run adapters/firmware/run $quorate
wait
cat "$home/growth"

printf '\n== %s s: done\n' $SECONDS
! cat "$home/failed" 2>/dev/null
