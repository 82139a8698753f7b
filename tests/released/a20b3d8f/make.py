"""What happened in each folder of this release. `tools/folders.py` runs it."""

import json
import os
import signal
import subprocess


def begin(it):
    it.start_all()
    if it.is_cluster:
        it.operate(it.program, "group", "create", "1-3")
    has_risen = lambda group: [row.get("rules") for row in it.status(it.program, group).values()] == [6] * len(it.nodes)
    it.until("the rules are 6", lambda: all(map(has_risen, [1, 2, 3] if it.is_cluster else [1])))


def use(it, round, group=1):
    it.use_leases(round, group=group)
    it.use_data(round, group=group)
    if it.is_hybrid:
        it.do("lease", "migrate", f"db-{round}", "--to", "bob", "--for", "24h", key="ann", group=group)


def join(it):
    def restart(node):
        it.stop(node)
        it.start_all([node])
        it.settle()

    it.join(it.program, restart)


def report(it, groups=(1,), replicas=None):
    """What the program answers about each group, and which nodes have it."""
    content = {group: it.content(group) for group in groups}
    it.settle(groups, replicas)
    for group in groups:
        content[group]["nodes"] = sorted(it.status(it.program, group))
    return {"groups": content}


def leave_unmerged(it, content, group=1):
    """One node takes changes without a quorum, which the group must merge when it runs again."""
    content = content["groups"][group]
    node = content["nodes"][-1]
    for other in [other for other in it.processes if other != node]:
        it.stop(other, signal.SIGKILL)
    ask = lambda *command: it.do("data", *command, "--without-quorum", node=node, group=group)
    it.until("there is no quorum", lambda: ask("list") and (it.is_cluster or "degraded" in it.status(it.program).get(node, {})))
    for command in (["add", "visits", 100], ["insert", "tags", "unmerged"]):
        ask(*command)
    content["data_with_changes"] = it.data(ask)


def finish(it, to, groups=(1,), replicas=None):
    content = report(it, groups, replicas)
    it.back_up(it.program)
    it.settle(groups, replicas)
    leave_unmerged(it, content)
    it.save(to, content, it.nodes, ["backup"] + ["former.toml"] * it.is_hybrid)


def restored(it, to, groups=(1,)):
    """A second folder has the group that began with the backup."""
    # The files of all founders must have the same addresses, so no relays stand between them.
    it.route = lambda address, is_council: address
    it.restore(it.program)
    it.start_all()
    it.do("data", "add", "visits", 1_000)
    for group in groups:
        last = next(row for row in it.do("lease", "list", group=group) if row["scope"] == "last")
        it.do("lease", "renew", "last", "--token", last["token"], group=group)
    it.is_restored = True
    it.save(to.with_name(f"{to.name}_restored"), report(it, groups), it.nodes)


def raft(it, to):
    """Node 4 has joined and received a snapshot, and node 2 has left. The log has a merge."""
    begin(it)
    use(it, 1)
    it.do("data", "limit", 2_000_000)
    it.fill(1_000)
    join(it)
    it.do("leave", 2, json=False)
    it.processes.pop(2).wait()
    it.nodes.remove(2)
    use(it, 2)
    it.use_alone([1], 1)
    it.start_all([3, 4])
    it.until("the changes are merged", lambda: it.do("data", "show", "visits")[0]["count"] == 110)
    finish(it, to)
    restored(it, to)


def council(it, to):
    """The members have changed their view, and member 0 has fetched a state."""
    begin(it)
    it.use_leases(1)
    it.stop(0, signal.SIGKILL)
    for round in (2, 3):
        it.use_leases(round)
    it.start_all([0])
    it.use_leases(4)
    it.save(to, report(it), it.nodes)


def hybrid(it, to):
    """Node 5 has joined and node 4 has left, so this is the third generation. Leases have migrated in the first and in this one."""
    begin(it)
    use(it, 1)
    join(it)
    it.settle()
    it.operate(it.program, "council", "members", "1,2,3,5")
    use(it, 2)
    it.stop(4)
    it.nodes.remove(4)
    finish(it, to)
    restored(it, to)


def many(it, to):
    """Node 4 has joined, and a replica has moved to it. Group 1 has a snapshot, and group 3 was removed."""
    begin(it)
    use(it, 1)
    it.operate(it.program, "group", "remove", 3)
    it.fill(100)
    join(it)
    it.until("node 4 has a replica", lambda: any(4 in it.status(it.program, group) for group in [1, 2]))
    it.settle([1, 2], 3)
    use(it, 2, group=2)
    finish(it, to, [1, 2], 3)
    restored(it, to, [1, 2])


def hybrid_many(it, to):
    """Node 5 has joined, so the directory and the groups that moved to it have a later generation. Group 3 was removed."""
    begin(it)
    use(it, 1)
    it.operate(it.program, "group", "remove", 3)
    join(it)
    use(it, 2, group=2)
    finish(it, to, [1, 2], 4)
    restored(it, to, [1, 2])


def library(it, to):
    """The folders of an application and of databases, which `record.rs` makes."""
    command = "cargo test --package quorate-released --features record --test releases a20b3d8f::record"
    home = it.home
    subprocess.run(command.split(), env={**os.environ, "QUORATE_FOLDERS": str(home)}, check=True)
    for name in ("application", "database", "databases"):
        it.home = home / name
        it.save(to.with_name(name), json.loads((it.home / "content.json").read_text()), it.nodes, ["backup"] * (name != "application"))


FOLDERS = [(raft, "raft"), (council, "council"), (hybrid, "hybrid"), (many, "many"), (hybrid_many, "hybrid-many"), (library, "raft")]
