#!/usr/bin/env bash
# Twenty workers run a job under one lease, while nodes are killed and workers are paused and killed. Each job appends its token to
# one file again and again, so a token that falls shows that two jobs ran at once. Ends with `workers: ok`.
#
#   tests/workers.sh PROGRAM        such as target/release/quorate
set -u
program=$(realpath "$1") tests=$(realpath "$(dirname "$0")")
home=$(mktemp -d) && cd "$home" || exit 1
node=() workers=()
end() {
    touch ended
    for worker in "${workers[@]}"; do pkill -KILL -P "$worker"; done
    kill -KILL "${workers[@]}" "${node[@]}"
    wait
    cd / && rm -rf "$home"
} 2>/dev/null
trap end EXIT
fail() { tail -n 5 ./*.log; echo "workers: $*"; exit 1; }
await() { # await WHAT COMMAND...
    local what=$1 limit=$((SECONDS + 60))
    shift
    until "$@"; do
        [ $SECONDS -lt $limit ] || fail "waited in vain for $what"
        sleep 0.05
    done
}

# Ports below those that the system gives to clients, or a client could take that of a node that is down.
read -ra port < <(python3 -c 'import random, socket
free = []
while len(free) < 3:
    try: free.append(socket.create_server(("127.0.0.1", random.randrange(26000, 27000))))
    except OSError: pass
print(*(it.getsockname()[1] for it in free))')
nodes=127.0.0.1:${port[0]},127.0.0.1:${port[1]},127.0.0.1:${port[2]}
serve() { "$program" serve --config "node$1.toml" 2>>"node$1.log" & node[$1]=$!; }
for n in 1 2 3; do
    printf '[node]\nid = %s\nlisten = "127.0.0.1:%s"\ndata = "data%s"\n' $n "${port[n - 1]}" $n >node$n.toml
    printf '[[member]]\nid = %s\naddress = "127.0.0.1:%s"\n' 1 "${port[0]}" 2 "${port[1]}" 3 "${port[2]}" >>node$n.toml
    serve $n
done
"$program" lease list --nodes "$nodes" --timeout 60s >/dev/null || fail "the group does not answer"
"$tests/terminal.py" "$program" "$nodes" || fail "a job on a terminal has failed"
# Where `/proc` is that of an outer namespace, a daemon is found too. Not every system lets a user make a namespace.
if unshare -rpf true 2>/dev/null; then
    timeout -s KILL 60 unshare -rpf --kill-child "$program" lease run inner --nodes "$nodes" -- \
        sh -c 'setsid sh -c "touch left; exec sleep 100" & until [ -e left ]; do sleep 0.05; done' || fail "a daemon was not ended"
fi

# The job is hard to end: its writer is a child in a process group of its own, and ignores SIGTERM.
cat >job <<'END'
set -m
holder=${QUORATE_HOLDER%:*}
(
    trap '' TERM HUP
    while [ ! -e ended ] && echo "$QUORATE_TOKEN ${holder##*:} $PPID" >>file; do sleep 0.03; done
) &
set +m
until [ -e "finish$QUORATE_TOKEN" ] || [ ! -e file ]; do sleep 0.05; done
END
touch file
for _ in {1..20}; do
    until [ -e ended ]; do
        "$program" lease run db --for 2s --nodes "$nodes" -- bash job
        echo $? >>codes
    done </dev/null 2>>workers.log &
    workers+=($!)
done

token=0 runner=0 guardian=0
has_next() { # Whether a later job has written five lines. That one is the present job from then on.
    local next
    read -ra next < <(awk -v last=$token '$1 > last && ++lines[$1] == 5 { found = $0 } END { print found }' file)
    [ ${#next[@]} = 3 ] && token=${next[0]} runner=${next[1]} guardian=${next[2]}
}
next() {
    await "the job after that with token $token" has_next
    awk '$1 < last { print "token " $1 " follows " last; exit 1 } $1 == last && $2 != holder { print last " has two holders"; exit 1 }
        { last = $1; holder = $2 }' file || fail "two jobs ran at once"
}
# On a busy machine a job can lose its lease by itself, and then its processes are gone.
signal() { kill "$@" 2>/dev/null; }
crash() { for n; do kill -KILL "${node[n]}"; wait "${node[n]}"; done 2>/dev/null; }
leader() { "$program" status --nodes "$nodes" --json 2>/dev/null | grep '"role":"leader"' | grep -o -m 1 '"node":[123]' | cut -d: -f2 | grep .; }
is_awake() { sleep 0.2; [[ $(ps -o stat= -p "$1") != T* ]]; }
has_ended() { ! signal -0 "$1"; }

next
for fault in finish pause kill guardian leader terminate pause-both quorum pause-waiting pause-guardian kill leader pause terminate; do
    echo "token $token: $fault"
    was=$runner
    case $fault in
        finish) touch finish$token; next ;;
        terminate) signal -TERM $runner; next ;;
        kill) signal -KILL $runner; next ;;
        guardian) signal -KILL $guardian; next ;;
        pause) signal -STOP $runner; next; signal -CONT $was ;;
        pause-guardian) signal -STOP $guardian; await "a guardian that is continued" is_awake $guardian; touch finish$token; next ;;
        pause-both) signal -STOP $runner; sleep 0.1; signal -STOP $guardian; next; signal -CONT $was ;;
        pause-waiting)
            waiting=$(for worker in "${workers[@]::10}"; do pgrep -P "$worker"; done | grep -vx $runner)
            signal -STOP $waiting; touch finish$token; next; signal -CONT $waiting ;;
        leader) await "a leader" leader >killed; crash "$(<killed)"; touch finish$token; next; serve "$(<killed)" ;;
        quorum) crash 1 2; await "the end of a job without a quorum" has_ended $guardian; serve 1; serve 2; next ;;
    esac
done
for code in 0 75 137 143; do await "a worker that exits with $code" grep -qx $code codes; done
grep -vxE '0|75|137|143' codes && fail "a worker has exited with another code"
echo "$(wc -l <file) lines of $(cut -d' ' -f1 file | uniq | wc -l) jobs in $SECONDS s"
echo "workers: ok"
