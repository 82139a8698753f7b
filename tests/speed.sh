#!/usr/bin/env bash
# Compares the clusters and clients of this checkout with those of an earlier commit, on the same rows of the benchmark.
#
#   tests/speed.sh COMMIT [ROWS...]     for example: tests/speed.sh 0f928d78 new:300 threads:300 lone:2
#
# It builds that commit in target/COMMIT, with the present rows in its benchmark. Both take turns ROUNDS times (2), because the speed of a
# shared machine changes. At the end it prints each figure of this checkout as a multiple of the earlier one. EARLIER names another folder.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=${1:?name a commit}
shift
[ $# -gt 0 ] || set -- new:300
earlier=${EARLIER:-target/$commit}
rows=adapters/cli/benches/servers

if [ ! -d "$earlier/.git" ]; then
    git clone -q --no-checkout . "$earlier"
    git -C "$earlier" checkout -q "$commit"
fi
# The two files that stay only choose among the rows.
tar -c --exclude main.rs --exclude mod.rs $rows | tar -x -C "$earlier"

bench() {
    (cd "$1" && cargo bench -q -p quorate-cli --profile release --no-default-features --bench servers "${@:2}")
}
bench "$earlier" --no-run
bench . --no-run

home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
for _ in $(seq "${ROUNDS:-2}"); do
    for row in "$@"; do
        bench "$earlier" -- --mixed "$row" | tee -a "$home/earlier"
        bench . -- --mixed "$row" | tee -a "$home/present"
    done
done

printf '\n%-48s | %10s %8s | %13s %8s %8s\n' "as a multiple of $commit" 'a second' median 'µs of: nodes' busiest client
awk -F '|' '
    function ratio(row, column) { return sum[1, row, column] ? sum[2, row, column] / sum[1, row, column] : 0 }
    FNR == 1 { file++ }
    NF == 3 && $2 + 0 > 0 {
        if (!seen[$1]++) order[++count] = $1
        split($2 $3, figures, " ")
        for (column in figures) sum[file, $1, column] += figures[column]
    }
    END {
        for (nth = 1; nth <= count; nth++) {
            row = order[nth]
            printf "%s| %10.2f %8.2f | %12.2f %8.2f %8.2f\n", row, ratio(row, 1), ratio(row, 2), ratio(row, 5), ratio(row, 6), ratio(row, 7)
        }
    }' "$home/earlier" "$home/present"
