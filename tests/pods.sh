#!/usr/bin/env bash
# Each kind of node as in a StatefulSet: a network namespace for each node, names from dnsmasq, TLS, an unprivileged user, and only the
# files and commands that `init` gives. All nodes are killed while a lease is held. They start again at each other's addresses or at
# new ones, and the names follow later. The last line is `pods: ok`.
#
#   tests/pods.sh PROGRAM [KIND...]      needs root, and runs in a network of its own that leads nowhere
set -euo pipefail
declare -A options=([raft]="" [hybrid]="--tolerates byzantine" [pbft]=--pbft [cluster]=--cluster [hybrid-cluster]="--cluster --tolerates byzantine")
if [ -z "${KIND:-}" ]; then
    program=$(realpath "$1") failed=0; shift
    for kind in ${*:-${!options[*]}}; do KIND=$kind unshare -nmpf --kill-child --mount-proc "$0" "$program" || failed=1; done
    [ $failed = 0 ] && echo "pods: ok"
    exit
fi

home=$(mktemp -d) && cd "$home"
trap 'code=$?; [ $code = 0 ] || { echo "pods: $KIND has failed"; tail -n 5 ./*/*.log; }; pkill -9 quorate || true; sleep 0.2; rm -rf "$home"' EXIT
mkdir bin client 1 2 3 4 && install -m 755 "$1" bin/quorate && chmod 755 . bin && chown nobody client 1 2 3 4
export PATH=$home/bin:$PATH:/usr/sbin
echo "nameserver 192.0.2.254" >resolv.conf && mount --bind resolv.conf /etc/resolv.conf
echo "hosts: files dns" >nsswitch.conf && mount --bind nsswitch.conf /etc/nsswitch.conf
mount -t tmpfs run /run
ip link set lo up && ip link add lan type bridge && ip address add 192.0.2.254/24 dev lan && ip link set lan up
: >names && dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --addn-hosts="$home/names" --local=/test/ --pid-file=/run/dnsmasq

founding=--explicit-founding
[ "$KIND" != pbft ] || founding= # Its members never change, so it needs none.
user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
client() { (cd client && "${user[@]}" sh -ec "$*"); }
client quorate init $founding ${options[$KIND]} --addresses q1.test:7001,q2.test:7001,q3.test:7001,q4.test:7001 >said
for n in 1 2 3 4; do
    client cp --parents $(sed -n "s/^Copy.*paths: \(.*\)\. Start.*/\1/p" said | tr -d , | tr N $n) ../$n
    ip netns add pod$n && ip link add v$n type veth peer name eth0 netns pod$n && ip link set v$n master lan up
    ip -n pod$n link set lo up && ip -n pod$n link set eth0 up
done
start() { # start HOST...: the nodes get these addresses
    local n
    for n in 1 2 3 4; do
        ip -n pod$n address flush dev eth0 && ip -n pod$n address add "192.0.2.${!n}/24" dev eth0
        (cd $n && nsenter --net=/run/netns/pod$n "${user[@]}" sh -c "$(grep "serve .*node$n.toml" ../said)")
    done
    ip neighbour flush all && sleep 2
    for n in 1 2 3 4; do echo "192.0.2.${!n} q$n.test"; done >names && kill -HUP "$(cat /run/dnsmasq)"
}
are_ready() {
    local n end=$((SECONDS + 90))
    for n in 1 2 3 4; do
        until curl -fs -m 10 --noproxy '*' --cacert client/keys/authority.pem -o /dev/null https://q$n.test:8001/readyz; do
            [ $SECONDS -lt $end ] || { echo "node $n is not ready"; return 1; }
            sleep 0.5
        done
    done
}

start 1 2 3 4
[ -z "$founding" ] || (cd 1 && nsenter --net=/run/netns/pod1 "${user[@]}" quorate found --config node1.toml --timeout 90s >/dev/null)
are_ready
client "$(grep "quorate group create" said || true)" >/dev/null
acquire=$(grep "quorate lease acquire" said)
list="quorate lease list --json --timeout 1m ${acquire#*--timeout 30s}"
grant() { client "$list" | python3 -c 'import json, sys; it = json.loads(sys.stdin.readline()); print(it["holder"], it["token"])'; }
client "$acquire" >/dev/null
held=$(grant)

pkill -9 quorate && while pgrep -r R,S,D quorate >/dev/null; do sleep 0.1; done
if client "${list/timeout 1m/timeout 1s}" >silent 2>&1; then exit 1; fi
grep -qi "connection refused" silent || { cat silent; exit 1; }
start 2 1 13 14
are_ready
[ "$(grant)" = "$held" ]
if client "${acquire/holder admin/holder bob}" >refused 2>&1; then exit 1; fi
grep -q admin refused
client "${acquire/acquire db/acquire other}" >/dev/null
client "$(grep "quorate lease migrate" said || true)" >/dev/null
echo "pods: $KIND goes on at new addresses, and has kept the lease of $held"
