"""What happened in each folder of this release. `tools/folders.py` runs it."""

import itertools
import shutil
import signal
import time

from histories import begin, council, finish, join, library, report, restored, use
from nodes import PATIENCE, require

# A group has so many slots, or seats.
SLOTS = 32


def refuse_a_copy(it, to, node):
    """The others refuse an older copy of this node's folder, which stores that."""
    data = it.home / f"data{node}"
    it.stop(node)
    shutil.copytree(data, it.home / "older")
    it.start_all([node])
    use(it, 2)
    it.settle()
    it.stop(node)
    data.rename(it.home / "newer")
    (it.home / "older").rename(data)
    it.start_all([node])
    it.processes.pop(node).wait(PATIENCE)
    require(b"the node stops" in (data / "group").read_bytes(), "the folder has no refusal")
    it.save(to, {}, [node])
    shutil.rmtree(data)
    (it.home / "newer").rename(data)
    it.start_all()


def free_the_slot_of(it, founder):
    """A founder's slot is given last, so spares fill all others. Returns the spares. Only the first goes on running, to save processor time."""
    spares = [join(it)]
    while len(it.nodes) < SLOTS:
        spares.append(join(it))
        it.stop(spares[-1], signal.SIGKILL)
    it.do("leave", founder, json=False)
    it.forget(founder)
    # The slot is free once one leader has seen that each member knows of the removal.
    for spare in itertools.cycle(spares[1:]):
        if all(row["node"] != founder for row in it.do("members")):
            return spares
        it.start_all([spare])
        it.settle()
        it.stop(spare, signal.SIGKILL)


def raft(it, to):
    """Node 33 has the slot of the founder 2, a host name, and a snapshot that it has received. The log has a merge."""
    begin(it)
    use(it, 1)
    it.do("data", "limit", 2_000_000)
    refuse_a_copy(it, to.with_name("raft_refused"), 3)
    it.fill(1_000)
    spares = free_the_slot_of(it, 2)
    # To a node, this short form of the relay's address is a host name. Every resolver knows it.
    relay = it.route
    it.route = lambda *place: relay(*place).replace("127.0.0.2:", "127.2:")
    node = join(it)
    for spare in reversed(spares):
        it.do("leave", spare, json=False)
        it.forget(spare)
    slots = lambda: {row["node"]: row["slot"] for row in it.do("members")}
    it.until("three nodes have the founders' slots", lambda: slots() == {1: 0, node: 1, 3: 2})
    it.use_alone([1], 1)
    it.start_all([3, node])
    it.until("the changes are merged", lambda: it.do("data", "show", "visits")[0]["count"] == 110)
    finish(it, to)
    restored(it, to)


def hybrid(it, to):
    """Thirty nodes were replaced, so nodes 33 and 34 have the seats of former ones."""
    begin(it)
    use(it, 1)
    # A node keeps files of each generation that it was in, so none stays for long.
    for new in range(5, SLOTS + 3):
        old = it.nodes[0]
        it.add(new)
        it.write_files([new])
        it.start(new, it.program, ["--join", it.reach[old], "--timeout", f"{PATIENCE}s"])
        it.operate(it.program, "node", "replace", old, new)
        it.until(f"node {new} has joined", lambda: it.status(it.program).get(new, {}).get("applied"))
        it.forget(old)
    it.write_files([])
    use(it, 2)
    finish(it, to)
    restored(it, to)


def batch(it, to):
    """A hybrid group in its first generation. The log of its council has a batch of two commands."""
    begin(it)
    it.acquire("alone", "ann", key="ann")
    it.settle()
    for node in it.nodes:
        it.stop(node)
    it.record("0f928d78::record::batch", QUORATE_BATCH=it.home)
    # The simulated clock of that test may be ahead.
    time.sleep(3)
    it.start_all()
    it.do("data", "add", "visits", 1)
    it.save(to, report(it), it.nodes)


def lose_quorum(it, group):
    """Kills two replicas of a group, and returns their nodes."""
    lost = sorted(it.status(it.program, group))[-2:]
    for node in lost:
        it.stop(node, signal.SIGKILL)
    return lost


def many(it, to):
    """Nodes 4 and 5 have joined, and group 3 was removed. Group 2 was begun anew, and then the directory made a snapshot."""
    begin(it)
    use(it, 1)
    it.operate(it.program, "group", "remove", 3)
    for _ in range(2):
        join(it)
    it.until("the replicas have moved", lambda: len({*it.status(it.program, 1), *it.status(it.program, 2)}) == 5)
    it.settle([1, 2], 3)
    use(it, 2, group=2)
    lost = lose_quorum(it, 2)
    it.operate(it.program, "group", "recover", 2, "--stopped", ",".join(map(str, lost)))
    it.start_all(lost)
    it.fill(100, group=0)
    # The log of the directory has such a change too, from a backup.
    it.settle([1, 2], 3)
    it.do("backup", "one.backup", json=False)
    lost = lose_quorum(it, 1)
    it.operate(it.program, "group", "restore", 1, "one.backup", "--stopped", ",".join(map(str, lost)))
    it.start_all(lost)
    it.settle([1, 2], 3)
    finish(it, to, [1, 2], 3)
    restored(it, to, [1, 2])


def hybrid_many(it, to):
    """Node 7 has joined, and node 1 has new addresses. Group 3 was removed, and group 2 restored. A client was added."""
    # Only with seven nodes does the directory keep its quorum when a group has lost its own.
    it.found([1, 2, 3, 4, 5, 6])
    begin(it)
    use(it, 1)
    it.operate(it.program, "group", "remove", 3)
    join(it)
    it.operate(it.program, "council", "client", 4, "--public-key", it.key("dan.key", 14), "--holder", "dan")
    it.acquire("db-2", "ann", group=2, key="ann")
    it.do("backup", "earlier/", group=0, key="eve", json=False)
    lost = lose_quorum(it, 2)
    it.operate(it.program, "group", "restore", 2, "earlier/2.backup", "--stopped", ",".join(map(str, lost)))
    it.start_all(lost)
    it.settle([0])
    it.stop(1)
    it.give_addresses(1)
    it.write_files([1])
    it.start_all([1])
    it.operate(it.program, "cluster", "add", 1)
    it.use_data(2, group=2)
    finish(it, to, [1, 2], 4)
    restored(it, to, [1, 2])


FOLDERS = [
    (raft, "raft"),
    (council, "council"),
    (hybrid, "hybrid"),
    (batch, "hybrid"),
    (many, "many"),
    (hybrid_many, "hybrid-many"),
    (library, "raft"),
]
