#!/usr/bin/env bash
# Starts nodes that answer HTTP, and checks what their users see: a lease by curl, the API against its own
# description, the metrics with the alerts and the dashboard, and the page in a browser. It installs the tools that it
# needs. The last line is `http: ok`.
#
#   tests/http.sh PROGRAM [FOLDER]        such as target/release/quorate. Pictures of the page are written to FOLDER.
set -euo pipefail
program=$(realpath "$1") pictures=${2:+$(realpath "$2")}
cd "$(dirname "$0")/.."
source=$PWD home=$(mktemp -d)
cd "$home"
trap 'kill $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$home"' EXIT
fail() { printf 'http: failed: %s\n' "$*"; tail -n 3 ./*.log; exit 1; }
part() { # part NAME SECONDS COMMAND...: a part of the check, with a time limit
    local name=$1 limit=$2 start=$SECONDS; shift 2
    timeout --kill-after=5 "$limit" "$@" || fail "$name ended with $?; it may take $limit s"
    printf '== %s: ok, %s s\n' "$name" $((SECONDS - start))
}

debian() { # The browser with the tools that import certificates; and promtool, without the server that its package would start.
    export DEBIAN_FRONTEND=noninteractive
    local has_browser=
    command -v chromium && command -v chromedriver && command -v pk12util && command -v openssl && has_browser=1
    [ -n "$has_browser" ] && command -v promtool && return
    apt-get update -qq && apt-get download -qq prometheus && dpkg-deb -x prometheus_*.deb . || return 1
    [ -n "$has_browser" ] || apt-get install -y -qq --no-install-recommends chromium chromium-driver libnss3-tools openssl
}
python() { python3 -m venv --without-pip venv && python3 -m pip --python venv/bin/python install -q --no-compile schemathesis==4.32.5; }
export -f debian python
export PATH=$PATH:$home/usr/bin PIP_DISABLE_PIP_VERSION_CHECK=1 PYTHONDONTWRITEBYTECODE=1
part "packages of Debian" 300 bash -c debian >debian.log 2>&1 & debian=$!

port=$((20000 + RANDOM % 12000)) # below those that the system gives to outgoing connections
http=127.0.0.1:$((port + 11))
processes=()
for node in 1 2 3; do
    printf '[node]\nid = %s\nlisten = "127.0.0.1:%s"\ndata = "data%s"\n' "$node" $((port + node)) "$node" >"$node.toml"
    for member in 1 2 3; do
        printf '[[member]]\nid = %s\naddress = "127.0.0.1:%s"\n' "$member" $((port + member)) >>"$node.toml"
    done
    "$program" serve --config "$home/$node.toml" --http 127.0.0.1:$((port + 10 + node)) 2>"$node.log" & processes+=($!)
done
# The API is checked beside the other parts, on a group of its own, because the check of the page kills nodes.
printf '[node]\nid = 1\nlisten = "%s"\ndata = "alone"\n[[member]]\nid = 1\naddress = "%s"\n' 127.0.0.1:$((port + 4)){,} >alone.toml
"$program" serve --config "$home/alone.toml" --http 127.0.0.1:$((port + 14)) 2>alone.log &
ready() { until curl -fs "$1/readyz"; do sleep 0.1; done; }
export -f ready
api() {
    part "packages of Python" 300 bash -c python
    part "a group of one" 20 bash -c 'ready "$1"' _ 127.0.0.1:$((port + 14))
    cat >schemathesis.toml <<'TOML'
[parameters]
without_quorum = "false" # A request has a key or works without a quorum, which the description cannot say.
wait_ms = "0"
timeout_ms = "30000" # A timeout of 1 ms rightly ends in 503.
[generation]
allow-extra-parameters = false # The node ignores what it does not know in a query.
[[operations]]
include-operation-id = "add"
checks.positive_data_acceptance.expected-statuses = ["200", "400"] # The sum may leave the range of the counter.
TOML
    # Events do not end. The description limits names in characters, and the group in bytes; in ASCII both are the same.
    part "the API as described" 120 venv/bin/schemathesis run "http://127.0.0.1:$((port + 14))/openapi.json" \
        --exclude-path /v1/events --seed 1 --max-examples 10 --generation-codec ascii --generation-database none --no-color
}
api >api.out 2>&1 & api=$!
part "a leader" 20 bash -c 'ready "$1"' _ "$http"

lease() { curl -fsS -X PUT "$http/v1/leases/$1" -d "{\"holder\": \"$2\", \"duration_ms\": 3600000}"; }
lease db ann | grep -q '"holder":"ann","token":' || fail "curl was given no lease"

wait "$debian" || { cat debian.log; fail "the packages of Debian"; }
tail -n 1 debian.log
curl -fsS "$http/metrics" >metrics
part "the metrics" 10 promtool check metrics <metrics
part "the alerts" 10 promtool check rules "$source/packaging/alerts.yml"
# The expressions of the dashboard, as rules that record them.
python3 - "$source/packaging/dashboard.json" >dashboard.yml <<'PYTHON'
import json, sys
expressions = [target["expr"] for panel in json.load(open(sys.argv[1]))["panels"] for target in panel["targets"]]
rules = [{"record": f"panel:{n}", "expr": it.replace("$__rate_interval", "1m")} for n, it in enumerate(expressions)]
json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, sys.stdout)
PYTHON
part "the dashboard" 10 promtool check rules dashboard.yml
for node in 1 2 3; do curl -fsS 127.0.0.1:$((port + 10 + node))/metrics; done >metrics # some belong to leaders or followers
for name in $(grep -ohE 'quorate_[a-z_]+' "$source"/packaging/dashboard.json | sort -u); do
    grep -qE "^($name[ {]|# TYPE $name histogram)" metrics || fail "/metrics has no $name, which the dashboard uses"
done

lease markup '<b>bold</b>' && lease "$(printf 'long%.0s' {1..11})" "$(printf 'name%.0s' {1..11})" && echo
part "the page" 180 python3 "$source/tests/page.py" $((port + 10)) "${processes[@]}" ${pictures:+"$pictures"}
part "the page with certificates" 120 python3 "$source/tests/page_tls.py" "$program" $((port + 20))
part "the pages of clusters" 240 python3 "$source/tests/page_cluster.py" "$program" $((port + 40)) 20 ${pictures:+"$pictures"}
wait "$api" || { cat api.out; exit 1; }
grep '^== .*: ok' api.out
echo "http: ok"
