"""What happened in each folder of this release. `tools/folders.py` runs it."""

import re
import shutil
import signal

from nodes import rows_of


def raft(it, to):
    """Node 1 has made a snapshot, and node 3 has received one. The log after it has a merge."""
    it.start_all()
    it.use_leases(1)
    it.use_data(1)
    it.do("members")
    it.stop(3)
    it.fill(1_000)
    it.start_all([3])
    it.settle()
    it.do("lease", "limit", 5_000)
    it.use_leases(2)
    it.use_data(2)
    it.use_alone([1], 1)
    it.start_all([2, 3])
    it.until("the changes are merged", lambda: it.do("data", "show", "visits")[0]["count"] == 110)
    content = it.content()
    it.settle()
    content["identity"] = it.status(it.program)[1]["identity"]
    it.do("backup", "backup", json=False)
    it.save(to, content, [1, 3], ["backup"])


def unmerged(it, to):
    """Node 1 has no snapshot, and changes that the group lacks."""
    it.start_all()
    it.use_leases(1)
    it.use_data(1)
    content = it.content()
    it.settle()
    it.use_alone([1], 1)
    content["data_with_changes"] = it.data(lambda *command: it.alone(1, *command))
    it.save(to, content, [1])


def exchange(it, _):
    """Two of five nodes exchange their changes. Only the frames are kept."""
    it.found([1, 2, 3, 4, 5])
    it.start_all()
    it.use_data(1)
    it.settle()
    it.use_alone([1, 2], 1)
    it.until("node 2 has the changes", lambda: "alone-1" in it.alone(2, "show", "tags")[0]["elements"])


def council(it, to):
    """The members have changed their view, and member 0 has fetched a state."""
    it.start_all()
    it.use_leases(1)
    it.stop(0, signal.SIGKILL)
    for round in (2, 3, 4):
        it.use_leases(round)
    it.start_all([0])
    it.use_leases(5)
    content = it.content()
    it.settle()
    content["applied"] = it.status(it.program)[0]["applied"]
    it.save(to, content, it.nodes)


def hybrid(it, to):
    """The group has had several epochs. One lease has migrated, and one waits to."""
    it.start_all()
    it.use_leases(1)
    it.use_data(1)
    it.do("lease", "migrate", "db-1", "--to", "bob", "--for", "24h", key="ann")
    it.stop(4)
    it.acquire("db-1", "bob", key="bob")
    it.fill(1_000)
    it.start_all([4])
    it.use_leases(2)
    it.use_data(2)
    it.do("lease", "migrate", "db-2", "--to", "bob", "--for", "24h", key="eve")
    it.acquire("critical", "bob", key="bob")
    content = it.content()
    it.settle()
    status = it.run(it.program, "council", "status", "--config", "client.toml", "--key", "eve.key", "--json")
    content["epoch"] = int(re.search(r"epoch (\d+)", it.status(it.program)[1]["epoch"])[1])
    content["applied"] = max(row["applied"] for row in rows_of(status))
    # The logs of Raft are the long ones. Node 1 has stale records after its last one, and node 4 has received its state.
    it.close()
    for node in (2, 3):
        shutil.rmtree(it.home / f"data{node}/node")
    it.save(to, content, it.nodes)


def many(it, to):
    """Group 1 has a snapshot, group 2 has only a log, group 3 was removed, and group 4 was never used."""
    it.start_all()
    it.do("group", "create", "1-4", group=None, json=False)
    for group in (1, 2, 3):
        it.use_leases(group, group=group)
        it.use_data(group, group=group)
    it.do("group", "remove", 3, group=None, json=False)
    it.fill(100)
    it.use_leases(4, group=1)
    numbers = [row["group"] for row in it.do("group", "list", group=None)]
    content = {"groups": {group: it.content(group) for group in numbers}}
    it.settle(numbers)
    it.save(to, content, [1])


FOLDERS = [(raft, "raft"), (unmerged, "raft"), (exchange, "raft"), (council, "council"), (hybrid, "hybrid"), (many, "many")]
