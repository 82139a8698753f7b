#!/usr/bin/env bash
# Checks packaging/alerts.yml with `promtool test rules`, on the metrics of real nodes: groups that are well, and groups with
# a fault. The metrics of each scene are taken to stay for half an hour. It installs promtool if that is missing.
# All of them must pass `promtool check metrics`. The last line is `alerts: ok`.
#
#   tests/alerts.sh PROGRAM              such as target/release/quorate
#   tests/alerts.sh PROGRAM SECONDS      instead lets all kinds of node idle for half of this time, and then loads each for as long.
#                                        No node may log a warning, and no alert may fire on the metrics of that time.
set -euo pipefail
program=$(realpath "$1") rules=$(realpath "$(dirname "$0")/../packaging/alerts.yml") home=$(mktemp -d)
cd "$home"
trap 'kill -9 $(jobs -p) 2>/dev/null || true; wait 2>/dev/null; rm -rf "$home"' EXIT
fail() { printf 'alerts: failed: %s\n' "$*"; tail -n 2 ./*/*.log; exit 1; }
export PATH=$PATH:$home/usr/bin
if ! command -v promtool >/dev/null; then # without the server that its package would start
    apt-get update -qq && apt-get download -qq prometheus && dpkg-deb -x prometheus_*.deb .
fi

# Node N of a group listens on its base + N, its council on base + 10 + N, and HTTP on base + 20 + N.
first=$((20000 + RANDOM % 12000)) # below the ports that the system gives to outgoing connections
declare -A pid base=([raft]=$first [council]=$((first + 30)) [hybrid]=$((first + 60)) [tls]=$((first + 90))
    [cluster]=$((first + 120)) [liars]=$((first + 150)))
timing='election_timeout_ms = 400'
at() { echo "127.0.0.1:$((base[$1] + $2))"; }
files() { # files GROUP NODE...
    local group=$1 number=id n; shift; mkdir "$group"
    [ "$group" != council ] || number=slot
    {
        case $group in
            cluster) echo '[groups]' ;;
            liars) printf '[groups]\noperator = "%s"\n' "$("$program" council key liars/operator)" ;;
        esac
        case $group in raft | hybrid | cluster | liars) printf '[consensus_group]\n%s\n' "$timing" ;; esac
        case $group in hybrid | liars) echo 'tolerates = "byzantine"' ;; cluster) echo 'replication_factor = 3' ;; esac
        [ "$group" != tls ] || printf '[tls]\nidentity = "keys/node-1.pem"\n'
        for n; do
            printf '[[member]]\n%s = %s\naddress = "%s"\n' $number "$n" "$(at "$group" "$n")"
            case $group in
                council) printf 'key = "%s"\n' "$("$program" council key "$group/$n/key")" ;;
                hybrid | liars) printf 'key = "%s"\ncouncil = "%s"\n' "$("$program" council key "$group/$n/council/key")" "$(at "$group" $((10 + n)))" ;;
            esac
        done
        case $group in council | hybrid | liars) printf '[[client]]\nid = 1\nkey = "%s"\n' "$("$program" council key "$group/ann")" ;; esac
        [ "$group" != council ] || printf '[[client]]\nid = 2\nkey = "%s"\n' "$("$program" council key council/bob)"
        case $group in hybrid | liars) echo 'holder = "ann"' ;; esac
    } >"$group/members"
    for n; do
        printf '[node]\n%s = %s\nlisten = "%s"\ndata = "%s"\n' $number "$n" "$(at "$group" "$n")" "$n" | cat - "$group/members" >"$group/$n.toml"
    done
}
start() { # start GROUP NODE [OPTION...]
    local serve=(serve); [ "$1" != council ] || serve=(council serve)
    "$program" "${serve[@]}" --config "$1/$2.toml" --http "$(at "$1" $((20 + $2)))" "${@:3}" 2>>"$1/$2.log" &
    pid[$1$2]=$!
}
stop() { local group=$1 n; shift; for n; do kill -9 "${pid[$group$n]}"; wait "${pid[$group$n]}" 2>/dev/null || true; done; }

cat >scene.py <<'PYTHON'
"""scene.py RULES ALERTS METRICS...: a test for promtool, in which exactly these alerts fire after half an hour."""
import json, sys, time
rules, alerts, *files = sys.argv[1:]
series = []
for file in files:
    own = f'job="quorate",instance="{file}"'
    series.append({"series": f"up{{{own}}}", "values": "1+0x30"})
    for line in open(file):
        if line.startswith("#"): continue
        name, value = line.rsplit(None, 1)
        name, _, labels = name.rstrip("}").partition("{")
        # The clock of promtool begins at zero. A member that was silent for seconds stays so.
        value = float(value) - (time.time() if name.endswith("timestamp_seconds") else 0)
        step = 60 if name.endswith("silent_seconds") and value > 3 else 0
        series.append({"series": f"{name}{{{own},{labels}}}", "values": f"{value:f}+{step}x30"})
firing = [{"labels": f'{{alertname="Quorate{name}"}}', "value": 1} for name in alerts.split()]
check = {"expr": 'max by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "30m", "exp_samples": firing}
differs = {"exp_labels": {"job": "quorate", "instance": "shop", "member": "2", "severity": "critical"},
           "exp_annotations": {"summary": "shop differs from member 2 in group 7, because of one of the entries 65 to 90"}}
texts = [{"alertname": "QuorateReplicasDiffer", "eval_time": "30m", "exp_alerts": [differs] * ("shop" in files)}]
json.dump({"rule_files": [rules], "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [check], "alert_rule_test": texts}]}, sys.stdout)
PYTHON
fires() { # fires GROUP ALERTS NODE...: whether exactly these alerts fire on the present metrics of these nodes, and the files in $earlier
    local group=$1 alerts=$2 scheme=http n taken=(${earlier:-}); shift 2
    [ "$group" != tls ] || scheme=https
    for n; do
        curl -fsS -m 20 --noproxy '*' -k -o "$group/$n.metrics" "$scheme://$(at "$group" $((20 + n)))/metrics" || return 1
        promtool check metrics <"$group/$n.metrics" || return 1
        taken+=("$group/$n.metrics")
    done
    cat "${taken[@]}" >>all.metrics
    python3 scene.py "$rules" "$alerts" "${taken[@]}" >test.yml && promtool test rules test.yml
}
scene() { # scene WHAT GROUP ALERTS NODE...: waits until they do. Before each look it runs the command in $meanwhile.
    local what=$1 end=$((SECONDS + 60)); shift
    until { ${meanwhile:-true} || true; } >/dev/null 2>&1; fires "$@" >said 2>&1; do
        [ $SECONDS -lt $end ] || fail "$what: $(cat said)"
        sleep 0.5
    done
    echo "== $what: ${2:-no alert}"
}

create() { # create CLUSTER
    local as=(--nodes "$(at "$1" 1)"); [ "$1" != liars ] || as=(--config liars/1.toml --key liars/operator)
    "$program" group create 1-10 --timeout 1m "${as[@]}" >/dev/null
}

if [ $# = 2 ]; then
    . "$(dirname "$rules")/../tests/quiet.sh"
    exit
fi

files raft 1 2 3
for n in 1 2 3; do start raft $n; done
scene "a group with Raft" raft "" 1 2 3
mkdir raft/3/probe # No file can be written under the name of a folder.
scene "a disk takes no write" raft NodeNotReady 1 2 3
stop raft 3 && rmdir raft/3/probe
scene "a member is down, and is no target of Prometheus" raft MemberSilent 1 2
stop raft 1 2 && start raft 3
scene "a group with Raft has no quorum" raft NoLeader 3
# The two sides of a partition, one after the other.
earlier="raft/1.metrics raft/2.metrics" scene "a member is cut off" raft "MemberCutOff MemberSilent" 3
stop raft 3

files council 0 1 2 3
for n in 0 1 2 3; do start council $n; done
scene "a council" council "" 0 1 2 3
stop council 0 3
scene "an idle council has no quorum" council "NoByzantineQuorum NodeNotReady" 1 2
start council 3 && start council 0 --lie-after 2
meanwhile="$program lease acquire db --holder ann --for 1s --council council/1.toml --key council/ann" \
    scene "a member of a council lies" council MemberLies 1 2 3
stop council 0 1 2 3

files hybrid 1 2 3 4
for n in 1 2 3 4; do start hybrid $n; done
scene "a group with Raft and PBFT" hybrid "" 1 2 3 4
stop hybrid 3 4
scene "such a group has no quorum" hybrid "NoByzantineQuorum NoLeader" 1 2
start hybrid 4 && start hybrid 3 --lie-after 10
migrate() {
    "$program" lease migrate db --to ann --for 1s --council hybrid/1.toml --key hybrid/ann
    ! grep -q 'is proved to lie' hybrid/*.log
}
end=$((SECONDS + 90))
while migrate >/dev/null 2>&1; do [ $SECONDS -lt $end ] || fail "no lie was proved"; done
stop hybrid 3 && start hybrid 3
scene "one of its members has lied" hybrid MemberLies 1 2 3 4
stop hybrid 1 2 3 4

files cluster 1 2 3 4 5
for n in 1 2 3 4 5; do start cluster $n; done
create cluster
scene "a cluster" cluster "" 1 2 3 4 5
stop cluster 5
scene "one of its nodes is down" cluster "MemberSilent TooFewReplicas" 1 2 3 4
stop cluster 4
scene "some of its groups have no quorum" cluster "GroupWithoutQuorum MemberSilent TooFewReplicas" 1 2 3
stop cluster 1 2 3

files liars 1 2 3 4
for n in 1 2 3 4; do start liars $n; done
create liars
scene "a hybrid cluster" liars "" 1 2 3 4
stop liars 3 4
scene "it has no quorum" liars "GroupWithoutQuorum MemberSilent NoByzantineQuorum NoLeader TooFewReplicas" 1 2
start liars 4 && start liars 3 --lie-after 2
meanwhile="$program lease migrate db --to ann --for 1s --group 7 --council liars/1.toml --key liars/ann" \
    scene "a node lies in a group, but not in the directory" liars MemberLies 1 2 4
stop liars 1 2 3 4

# The program runs no application. A test of `quorate-http` shows that the figures of one become these lines.
cp "$(dirname "$rules")/../adapters/http/tests/application.metrics" shop
earlier=shop scene "an application has panicked, and its replicas differ" none "ReplicaStopped ReplicasDiffer"

files tls 1
for days in 15 13; do
    rm -rf tls/keys && "$program" keys tls/keys --nodes 1 --days $days >/dev/null && start tls 1
    scene "a certificate has $days days left" tls "$([ $days = 15 ] || echo CertificateExpires)" 1
    stop tls 1
done

for name in $(grep -ohE 'quorate_[a-z_]+' "$rules" | sort -u); do
    grep -qE "^($name[ {]|# TYPE $name histogram)" all.metrics || fail "no node has $name, which the alerts use"
    case $name in # What a single group with Raft has, both clusters have too.
        *certificate* | *view | *accused | *liar | *_group_* | *clock* | *mismatch*) ;;
        *) for it in cluster liars; do grep -qE "^$name(_count)?[ {]" $it/*.metrics || fail "no node of $it has $name"; done ;;
    esac
done
echo "alerts: ok"
