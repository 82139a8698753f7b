"""The steps of `tests/upgrade.sh`."""

import contextlib
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from nodes import PATIENCE, Failed, Group, require

# The kinds, each with a command that a program has if it has the kind.
KINDS = {"raft": "lease", "unmerged": "data", "council": "council", "hybrid": "lease migrate", "many": "group", "hybrid-many": "cluster"}
KEEP_RULES = ["--keep-rules"]
# For so many seconds a number that is held back must stay as it is.
HELD = 3


def has(program, command):
    return subprocess.run([program, *command.split(), "--help"], capture_output=True).returncode == 0


def has_rules(program):
    return KEEP_RULES[0] in subprocess.run([program, "serve", "--help"], capture_output=True, text=True).stdout


class Load:
    """Clients of both programs that work all the time, and what they were answered."""

    def __init__(self, group, numbers, old, new):
        self.group, self.numbers, self.old, self.new = group, list(numbers), old, new
        self.has_data = group.kind != "council" and has(old, "data")
        self.lock, self.is_over = threading.Lock(), threading.Event()
        self.signing = threading.Lock()  # Its holder makes Bob wait.
        self.failure = None
        self.leases = {}  # (group, scope): (holder, token)
        self.refused = set()
        self.counts = dict.fromkeys(numbers, 0)
        self.door = dict.fromkeys(numbers, 0)
        # In a hybrid group Raft orders the commands of Ann, and PBFT those of Bob.
        self.work = [
            lambda turn: self.compete(turn, old, "ann", "ann" if group.kind == "council" else None),
            lambda turn: self.compete(turn, new, "bob", "bob"),
            self.change,
        ]
        self.turns = [0] * len(self.work)
        self.threads = [threading.Thread(target=self.repeat, args=[at], daemon=True) for at in range(len(self.work))]
        for thread in self.threads:
            thread.start()

    def repeat(self, at):
        try:
            while not self.is_over.wait(0.1):
                self.work[at](self.turns[at])
                self.turns[at] += 1
        except Exception as failure:
            self.failure = self.failure or failure

    def compete(self, turn, program, holder, key):
        """Two clients ask for each of these leases, one of each program, and exactly one must get it."""
        number, scope = self.numbers[turn % len(self.numbers)], f"seat-{turn}"
        command = ["lease", "acquire", scope, "--holder", holder, "--for", "1h"]
        with self.signing if key == "bob" else contextlib.nullcontext():
            rows = self.group.ask(program, *command, may_refuse=True, group=number, key=key)
        with self.lock:
            if rows is None:
                self.refused.add((number, scope))
            else:
                require((number, scope) not in self.leases, f"the lease {scope} was granted twice")
                self.leases[number, scope] = (holder, rows[0]["token"])

    def change(self, turn):
        """Takes a lease and releases it, and counts. Each answer shows whether the one before was lost."""
        number = self.numbers[turn // 2 % len(self.numbers)]
        ask = lambda *command: self.group.ask([self.old, self.new][turn % 2], *command, group=number)[0]
        token = ask("lease", "acquire", "door", "--holder", "eve", "--for", "1h")["token"]
        require(token > self.door[number], f"the token {token} has followed {self.door[number]}")
        self.door[number] = token
        ask("lease", "release", "door", "--token", token)
        if self.has_data:
            count = ask("data", "add", "visits", 1)["count"]
            self.counts[number] += 1
            require(count == self.counts[number], f"{self.counts[number]} additions have made {count}")

    def require_sound(self):
        if self.failure:
            raise self.failure

    def go_on(self):
        """Waits until each client has begun and ended a turn."""
        goal = [turn + 2 for turn in self.turns]
        has_gone_on = lambda: self.failure or all(turn >= it for turn, it in zip(self.turns, goal))
        self.group.until("all clients get answers", has_gone_on)
        self.require_sound()

    def check(self, program):
        """The group has every lease that was granted, with its holder and its token."""
        with self.lock:
            granted = dict(self.leases)
        held = {}
        for number in self.numbers:
            for row in self.group.ask(program, "lease", "list", "--prefix", "seat-", group=number, key="eve"):
                held[number, row["scope"]] = (row["holder"], row["token"])
        for lease, grant in granted.items():
            require(held.get(lease) == grant, f"the lease {lease} was granted as {grant}, and is {held.get(lease)}")
        return held

    def finish(self):
        self.is_over.set()
        for thread in self.threads:
            thread.join()
        self.require_sound()
        for program in (self.old, self.new):
            require(self.check(program) == self.leases, "the group has a lease that no client was granted")
        require(self.refused <= self.leases.keys(), "a lease was refused that nobody holds")
        for number, count in self.counts.items() if self.has_data else ():
            found = self.group.ask(self.new, "data", "show", "visits", group=number)[0]["count"]
            require(found == count, f"{count} additions have made {found}")


class Upgrade:
    def __init__(self, kind, group, old, new):
        self.kind, self.group, self.old, self.new = kind, group, old, new
        self.numbers = [1, 2, 3] if group.is_cluster else [1]
        self.runs = {}  # node: (program, flags)
        self.is_old_silent = kind == "council" and not has(old, "council status")
        # Whether nodes join and a backup is restored. Programs without the hybrid cluster cannot do both for every kind.
        self.is_elastic = kind not in ("council", "unmerged") and has(old, "cluster")
        self.old_rules = self.new_rules = None
        self.elements = []
        self.created = {}  # group: the token of its only lease
        self.load = None

    def run(self):
        group, old, new = self.group, self.old, self.new
        for node in group.nodes:
            self.start(node, old)
        if group.is_cluster:
            group.operate(old, "group", "create", "1-3")
        self.load = Load(group, self.numbers, old, new)
        self.load.go_on()
        self.old_rules = self.await_highest() if has_rules(old) else 1

        self.say("to the new program, which keeps the rules")
        self.roll(group.nodes, signal.SIGTERM, new, KEEP_RULES)
        self.create_group(new)
        self.require_held(group.nodes, knows=self.old_rules)

        self.say("back to the old one")
        self.roll(group.nodes, signal.SIGKILL, old)
        if self.is_elastic:
            saved = dict(self.load.leases)
            group.back_up(old)

        self.say("to the new one for good")
        self.roll(group.nodes[:-1], signal.SIGKILL, new)
        self.new_rules = max(knows for _, knows in group.until("the nodes answer", lambda: self.rules(group.nodes[:-1])))
        require(self.new_rules >= self.old_rules, "the new program knows fewer rules than the old one")
        for program in (new, old):
            self.create_group(program)
            self.join(program)
        self.require_held(self.nodes_with(new), knows=self.new_rules)
        self.roll(self.nodes_with(old), signal.SIGTERM, new)
        self.await_raised()
        self.say(f"the rules were {self.old_rules}, and are {self.new_rules}")
        self.create_group(old)
        self.await_raised()
        self.load.go_on()

        self.say("a restart of all nodes keeps the rules")
        for node in group.nodes:
            group.stop(node, signal.SIGKILL)
        # With this option no node raises the number again, so it comes from their folders.
        for node in group.nodes:
            self.start(node, new, KEEP_RULES)
        self.await_raised()
        self.load.go_on()

        if self.new_rules > self.old_rules:
            self.say("the old program refuses the folders, and the new one goes on with them")
            for node in group.nodes:
                group.stop(node)
            for node in group.nodes:
                self.require_refusal(node)
            for node in group.nodes:
                self.start(node, new)
            self.await_raised()
            self.load.go_on()

        self.load.finish()
        self.check_created(new)
        if self.kind == "unmerged":
            self.await_merged()
        self.say(f"{len(self.load.leases)} leases and {sum(self.load.counts.values())} additions are all there")
        if self.is_elastic:
            self.restore(saved)

    def nodes_with(self, program):
        return [node for node in self.group.nodes if self.runs[node][0] is program]

    def create_group(self, program):
        if self.group.is_cluster:
            number = len(self.numbers) + 1
            self.group.operate(program, "group", "create", number)
            rows = self.group.ask(program, "lease", "acquire", "first", "--holder", "eve", "--for", "1h", group=number, key="eve")
            self.created[number] = rows[0]["token"]
            self.numbers.append(number)

    def check_created(self, program):
        for number, token in self.created.items():
            tokens = [row["token"] for row in self.group.ask(program, "lease", "list", group=number, key="eve")]
            require(tokens == [token], f"group {number} has granted the token {token}, and has {tokens}")

    def join(self, program):
        def restart(node):
            self.group.stop(node)
            self.start(node, *self.runs[node])
            self.await_caught_up(node)

        if self.is_elastic:
            self.say(f"a node with the {'old' if program is self.old else 'new'} program joins")
            # A client of critical commands that runs while the members change may not learn its outcome.
            with self.load.signing if self.group.is_hybrid else contextlib.nullcontext():
                self.runs[self.group.join(program, restart)] = (program, ())
            self.load.go_on()

    def restore(self, leases):
        """A restore keeps the rules number, so the old program can still take over."""
        self.say("the new program restores a backup of the old one")
        self.numbers, self.load.leases = self.load.numbers, leases
        self.group.restore(self.new, self.old)
        for program, flags in ((self.new, KEEP_RULES), (self.old, ()), (self.new, ())):
            self.group.close()
            for node in self.group.nodes:
                self.start(node, program, flags)
            # The council of a restored hybrid group begins with rules 1.
            if flags and self.kind != "hybrid":
                self.require_held(self.group.nodes, knows=self.old_rules)
            self.load.check(program)
        self.await_raised()

    def say(self, line):
        print(f"{self.kind}: {line}", flush=True)

    def start(self, node, program, flags=()):
        self.runs[node] = (program, flags)
        self.group.start(node, program, flags)

    def roll(self, nodes, how, program, flags=()):
        """Restarts these nodes with a program, each when the one before has caught up."""
        for node in nodes:
            if self.kind == "unmerged" and node == self.group.nodes[0]:
                self.restart_alone(node, how, program, flags)
            else:
                self.group.stop(node, how)
                self.start(node, program, flags)
            self.await_caught_up(node)
            self.load.go_on()
            self.load.check(program)

    def await_caught_up(self, node):
        self.group.until(f"node {node} listens", lambda: self.group.is_listening(node))
        if self.is_old_silent and self.runs[node][0] == self.old:
            return
        for number in self.numbers:
            status = lambda: self.group.status(self.new, number)
            goal = max(1, *(row["commit"] for row in self.group.until("a node answers", status).values()))
            has_reached = lambda rows: rows[node]["applied"] >= goal if node in rows else self.is_complete(rows)
            self.group.until(f"node {node} has caught up", lambda: has_reached(status()))

    def is_complete(self, rows):
        """Whether these are all replicas of a group in a cluster, where the other nodes have none."""
        return self.group.is_cluster and len(rows) >= (4 if self.group.is_hybrid else 3)

    def restart_alone(self, node, how, program, flags):
        """Changes the program of a node that has changes which the group lacks, and lets the others return."""
        others = [it for it in self.group.nodes if it != node]
        for other in others:
            self.group.stop(other)
        self.write_alone(node)
        self.group.stop(node, how)
        is_upgrade = self.runs[node][0] == self.old and program == self.new
        self.start(node, program, flags)
        # The releases do not store for how long a node has taken changes, so the new program takes no more before the merge.
        if not is_upgrade:
            self.write_alone(node)
        self.group.until(f"node {node} shows its changes", lambda: self.has_elements(node, "--without-quorum"))
        for other in others:
            self.start(other, *self.runs[other])
        self.await_merged()

    def ask_once(self, node, *command):
        return self.group.run(self.new, *command, *self.group.to(node=node), "--timeout", "500ms")

    def write_alone(self, node):
        is_alone = lambda: "degraded" in self.ask_once(node, "status", "--json").stdout
        self.group.until(f"node {node} works without a quorum", is_alone)
        # An insertion whose outcome is unknown can be repeated.
        element = f"element-{len(self.elements)}"
        insert = lambda: self.ask_once(node, "data", "insert", "alone", element, "--without-quorum").returncode == 0
        self.group.until(f"node {node} takes a change", insert)
        self.elements.append(element)

    def has_elements(self, node, *flags):
        lines = self.ask_once(node, "data", "show", "alone", *flags).stdout.splitlines()
        return sorted(line.split()[1] for line in lines if line.startswith("element:")) == sorted(self.elements)

    def await_merged(self):
        self.group.until("the group has the changes that a node took alone", lambda: self.has_elements(None))

    def rules(self, nodes, numbers=None):
        """What these nodes say in these groups or in all, as a set of (rules, knows_rules). None if one does not answer."""
        statuses = [self.group.status(self.new, number) for number in numbers or self.numbers]
        if not all(self.is_complete(rows) or rows.keys() >= set(nodes) for rows in statuses):
            return None
        return {(row.get("rules") or 0, row.get("knows_rules") or 0) for rows in statuses for node, row in rows.items() if node in nodes}

    def await_highest(self):
        """Waits until all nodes have the highest rules number that they know, and returns it."""
        # The groups of a hybrid cluster follow the directory once they hold a lease.
        groups = [0, *self.numbers] if self.kind == "hybrid-many" else None

        def highest():
            numbers = {number for pair in self.rules(self.group.nodes, groups) or () for number in pair}
            return len(numbers) == 1 and numbers.pop()

        return self.group.until("the old program has raised its rules", highest)

    def require_held(self, nodes, knows):
        # A new group of a hybrid cluster may begin below the old rules, and a node that keeps the rules holds it there.
        groups = self.load.numbers if self.kind == "hybrid-many" else None
        self.group.until("the groups have the old rules", lambda: min(self.rules(nodes, groups) or [(0, 0)])[0] >= self.old_rules)
        time.sleep(HELD)
        highest = max(self.group.until("the nodes answer", lambda: self.rules(nodes)))[0]
        require(highest == self.old_rules, f"a group has the rules {highest}, and none should be above {self.old_rules}")
        found = self.group.until("the nodes answer", lambda: self.rules(nodes, groups))
        require(found == {(self.old_rules, knows)}, f"(rules, knows_rules) is {found}, and should be {(self.old_rules, knows)}")

    def await_raised(self):
        # A group of a hybrid cluster knows higher rules only once it needs them, and must then take them too.
        is_raised = lambda: all(rules >= max(knows, self.new_rules) for rules, knows in self.rules(self.group.nodes) or [(0, 0)])
        self.group.until(f"all nodes have the rules {self.new_rules}", is_raised)

    def require_refusal(self, node):
        self.group.start(node, self.old)
        process = self.group.processes[node]
        try:
            code = process.wait(PATIENCE / 3)
        except subprocess.TimeoutExpired:
            raise Failed(f"the old program runs with the folder of node {node}") from None
        del self.group.processes[node]
        # Other codes are those of a panic or a signal.
        require(code in (1, 2), f"the old program has ended with code {code} on the folder of node {node}")


def usage(line):
    print(f"upgrade: {line}", file=sys.stderr)
    sys.exit(2)


def main(old, new, *kinds):
    for program in (old, new):
        if not shutil.which(Path(program).absolute()):
            usage(f"{program} is no program")
    old, new = Path(old).absolute(), Path(new).absolute()
    known = [kind for kind, command in KINDS.items() if has(old, command)]
    for kind in kinds:
        if kind not in known:
            usage(f"the old program has no kind {kind}; choose among {', '.join(known)}")
    if not known:
        usage(f"{old} has none of the kinds; give a build of `quorate`")
    # The nodes end with this script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    for kind in kinds or known:
        with tempfile.TemporaryDirectory() as home:
            group = Group("raft" if kind == "unmerged" else kind, Path(home), old)
            upgrade, begun = Upgrade(kind, group, old, new), time.monotonic()
            try:
                upgrade.run()
            except (Failed, subprocess.TimeoutExpired) as failure:
                print(f"{group.logs()}\nupgrade: failed: {kind}: {failure}")
                sys.exit(1)
            finally:
                if upgrade.load:
                    upgrade.load.is_over.set()
                group.close()
            upgrade.say(f"ok, in {time.monotonic() - begun:.0f} s")
    print("upgrade: ok")


if __name__ == "__main__":
    main(*sys.argv[1:])
