# The part of `tests/alerts.sh PROGRAM SECONDS` that runs healthy nodes with default settings. KINDS chooses among them.
half=$(($2 / 2)) timing=

cat >history.py <<'PYTHON'
"""history.py RULES FOLDER: a test for promtool, in which no alert fires on the metrics NODE.ROUND.scraped, which are 5 s apart."""
import collections, glob, json, sys
series, rounds = collections.defaultdict(dict), 0
for file in glob.glob(sys.argv[2] + "/*.scraped"):
    node, at, _ = file.split(".")
    rounds = max(rounds, int(at))
    for line in open(file):
        if line.startswith("#"): continue
        name, value = line.rsplit(None, 1)
        name, _, labels = name.rstrip("}").partition("{")
        series[f'{name}{{job="quorate",instance="{node}",{labels}}}'][int(at)] = f"{float(value):f}"
series = [{"series": name, "values": " ".join(it.get(at, "stale") for at in range(rounds + 1))} for name, it in series.items()]
# An alert that waits for longer than the run counts too, if it is pending for half a minute.
expression = 'count_over_time(ALERTS{alertstate="firing"}[1d]) or count_over_time(ALERTS[1d]) > 6'
check = {"expr": expression, "eval_time": f"{5 * rounds}s", "exp_samples": []}
test = {"interval": "5s", "input_series": series, "promql_expr_test": [check]}
json.dump({"rule_files": [sys.argv[1]], "evaluation_interval": "5s", "tests": [test]}, sys.stdout)
PYTHON

load() { # load KIND: writes, reads and critical commands side by side, in random groups. Each must succeed.
    local kind=$1 end=$((SECONDS + half)) plain="--nodes $(at "$1" 1)" signed="--council $1/1.toml --key $1/ann" groups=1 words all=()
    case $kind in cluster | liars) groups=10 ;; council) plain=$signed ;; esac
    # Each loop has a client ID of its own, as docs/byzantine.md advises.
    all=("lease acquire ownN --holder ann --for 2s $plain" "lease list ${plain/%ann/bob}")
    [ "$kind" = council ] || all+=("data add visits 1 $plain")
    case $kind in hybrid | liars) all+=("lease acquire dbN --holder ann --for 2s $signed") ;; esac
    for words in "${all[@]}"; do
        while [ $SECONDS -lt $end ]; do
            "$program" ${words/N /$RANDOM$RANDOM } --group $((1 + RANDOM % groups)) >/dev/null 2>>"$kind/failures" && echo >>"$kind/done" || true
            sleep 0.05
        done &
    done
    wait
    touch "$kind/loaded"
}

# All kinds idle side by side. Their loads take turns, because together these saturate two slow cores.
kinds=${KINDS:-raft council hybrid cluster liars}
nodes_of() { nodes=(1 2 3 4); [ "$1" != council ] || nodes=(0 1 2 3); }
for kind in $kinds; do
    nodes_of $kind
    files $kind "${nodes[@]}"
    for n in "${nodes[@]}"; do start $kind "$n"; done
    case $kind in cluster | liars) create $kind ;; esac
    scene "$kind has started" $kind "" "${nodes[@]}"
done
whole=$half
for kind in $kinds; do
    { sleep $whole && load $kind; } &
    whole=$((whole + half))
done
for ((round = 0; round < whole / 5; round++)); do
    sleep 5 & pause=$!
    for kind in $kinds; do
        nodes_of $kind
        for n in "${nodes[@]}"; do curl -fsS -m 20 --noproxy '*' -o "$kind/$n.$round.scraped" "http://$(at $kind $((20 + n)))/metrics"; done
    done
    wait $pause
done
faults=
for kind in $kinds; do
    nodes_of $kind
    # After so many processes Bash may have forgotten that of the load, so `wait` would not work.
    timeout 60 sh -c "until [ -e $kind/loaded ]; do sleep 1; done" || fail "the load of $kind does not end"
    ! grep -hE ' (WARN|ERROR) ' $kind/*.log || faults+="$kind has warned. "
    ! grep . $kind/failures || faults+="$kind has failed commands. "
    stop $kind "${nodes[@]}"
    python3 history.py "$rules" $kind >test.yml && promtool test rules test.yml >said 2>&1 || faults+="$kind: $(cat said) "
    echo "== $kind: ran for $whole s, with $(wc -l <$kind/done) commands"
done
[ -z "$faults" ] || fail "$faults"
echo "alerts: ok"
