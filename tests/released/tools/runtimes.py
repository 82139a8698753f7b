"""The steps of `tests/runtimes.sh`."""

import itertools
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from nodes import Failed, Group, require
from upgrade import Load, Upgrade

# The kinds, and whether their nodes have certificates.
GROUPS = [("raft", True), ("hybrid", True), ("council", False), ("many", False)]


class Mixed(Group):
    """A group whose nodes may run the example, which takes only the name of the file."""

    example, identity = None, []

    def start(self, node, program, flags=()):
        if program != self.example:
            return super().start(node, program, flags)
        with open(self.home / f"{node}.log", "ab") as log:
            self.processes[node] = subprocess.Popen([program, f"{node}.toml"], cwd=self.home, stdout=log, stderr=log)

    def secure(self):
        done = self.run(self.program, "init", "--nodes", len(self.nodes), "tls")
        require(done.returncode == 0, done.stderr)
        for node in self.nodes:
            with open(self.home / f"{node}.toml", "a") as file:
                file.write(f'[tls]\nidentity = "tls/keys/node-{node}.pem"\n')
        self.identity = ["--identity", "tls/keys/admin.pem"]

    def to(self, *group, **whom):
        return super().to(*group, **whom) + self.identity


def run(steps, runtimes):
    group, turns = steps.group, itertools.cycle(runtimes)
    for node in group.nodes:
        steps.start(node, *next(turns))
    if group.kind == "many":
        group.ask(steps.new, "group", "create", "1-3", group=None, json=False)
    steps.load = Load(group, steps.numbers, steps.old, steps.new)
    steps.load.go_on()
    # While one node is away, the group needs all others.
    for node in group.nodes:
        group.stop(node, signal.SIGKILL)
        steps.load.go_on()
        # The release cannot open a folder whose rules number was raised, so no node returns to it.
        others = (it for it in turns if it != steps.runs[node] and (it[0] != steps.old or steps.old == steps.new))
        steps.start(node, *next(others))
        steps.await_caught_up(node)
    steps.load.finish()
    steps.say(f"{len(steps.load.leases)} leases are all there")


def main(*programs):
    new, example, *release = (Path(it).absolute() for it in programs)
    runtimes = [(example, []), (new, ["--runtime", "tokio"]), (new, [])]
    # The third node runs the release, so it is the last of three to be replaced.
    runtimes[2:2] = [(it, []) for it in release]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    for kind, has_tls in GROUPS:
        with tempfile.TemporaryDirectory() as home:
            group = Mixed(kind, Path(home), new)
            group.example = example
            steps = Upgrade(kind, group, (*release, new)[0], new)
            try:
                if has_tls:
                    group.secure()
                run(steps, runtimes)
            except (Failed, subprocess.TimeoutExpired) as failure:
                print(f"{group.logs()}\nruntimes: failed: {kind}: {failure}")
                sys.exit(1)
            finally:
                if steps.load:
                    steps.load.is_over.set()
                group.close()
    print("runtimes: ok")


if __name__ == "__main__":
    main(*sys.argv[1:])
