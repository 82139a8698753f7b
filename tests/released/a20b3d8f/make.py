"""What happened in each folder of this release. `tools/folders.py` runs it."""

from histories import begin, council, finish, join, library, restored, use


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


FOLDERS = [(raft, "raft"), (council, "council"), (hybrid, "hybrid"), (many, "many"), (hybrid_many, "hybrid-many"), (library, "raft")]
