"""The steps and the histories that the files `make.py` of several releases share. `it` is a `Maker` of `folders.py`."""

import json
import signal


def begin(it):
    """Starts all nodes, and waits until they have the highest rules that they know."""
    it.start_all()
    if it.is_cluster:
        it.operate(it.program, "group", "create", "1-3")

    def has_risen(group):
        rows = it.status(it.program, group).values()
        return len(rows) >= min(len(it.nodes), 4) and all(row.get("rules", 0) == row.get("knows_rules") for row in rows)

    it.until("the rules have risen", lambda: all(map(has_risen, [1, 2, 3] if it.is_cluster else [1])))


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

    return it.join(it.program, restart)


def report(it, groups=(1,), replicas=None):
    """What the program answers about each group, which nodes have it, and its rules number."""
    content = {group: it.content(group) for group in groups}
    it.settle(groups, replicas)
    for group in groups:
        rows = it.status(it.program, group)
        content[group]["nodes"] = sorted(rows)
        content[group]["rules"] = max(row["rules"] for row in rows.values())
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


def library(it, to):
    """The folders of an application and of databases, which `shared/record.rs` makes."""
    home = it.home
    it.record("shared::record", QUORATE_FOLDERS=home)
    for content in home.glob("*/content.json"):
        it.home = content.parent
        it.save(to.with_name(it.home.name), json.loads(content.read_text()), it.nodes, [file.name for file in it.home.glob("backup")])
