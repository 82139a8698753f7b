"""Makes data folders with the program of a release, and records the frames that its nodes and clients send.

    folders.py PROGRAM RECORDER RELEASE FRAMES [NAME...]

RECORDER is the test program `releases` with the feature `record`.
RELEASE is a folder with a `make.py`, and its `folders` gets all subfolders that this describes, or those named. `files.txt` in each
lists the files with their lengths, because each is stored without the zeros at its end. `content.json` says what the program has
answered about the state. FRAMES grows by one frame a line, after the name of its form, for `shared/record_frames.rs`.
"""

import collections
import json
import os
import runpy
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from nodes import Group, host_and_port, require, rows_of
from relays import HELLO, REQUEST, Relays, frame_of, read_frame


class Maker(Group):
    is_restored = False

    def __init__(self, kind, home, program, recorder, relays):
        self.recorder = recorder
        # Clients with one key can share a signature.
        self.CLIENTS = Group.CLIENTS + ["shared"] * 3 * (kind == "council")
        super().__init__(kind, home, program, lambda *place: relays.route(kind, *place))

    def do(self, *command, **options):
        return self.ask(self.program, *command, **options)

    def start_all(self, nodes=None):
        for node in nodes or self.nodes:
            self.start(node, self.program)

    def record(self, tests, **variables):
        subprocess.run([self.recorder, tests], env={**os.environ, **variables}, check=True)

    def forget(self, node):
        """Kills a node that has left, deletes its data, and leaves it out of the files that are written from now on."""
        if process := self.processes.pop(node, None):
            process.kill()
            process.wait()
        shutil.rmtree(self.home / f"data{node}")
        self.nodes.remove(node)
        del self.reach[node]

    def acquire(self, scope, holder, duration="24h", **options):
        rows = self.do("lease", "acquire", scope, "--holder", holder, "--for", duration, **options)
        return rows and rows[0]["token"]

    def use_leases(self, round, **whom):
        """Every command about leases, with every result: granted, renewed, released, refused, expired."""
        self.acquire(f"short-{round}", "eve", "500ms", may_refuse=True, **whom)
        kept = self.acquire(f"db-{round}", "ann", **whom)
        self.do("lease", "renew", f"db-{round}", "--token", kept, **whom)
        require(not self.acquire(f"db-{round}", "bob", may_refuse=True, **whom), "a lease was granted twice")
        self.do("lease", "release", f"db-{round}", "--token", kept + 1, may_refuse=True, **whom)
        self.do("lease", "release", "door", "--token", self.acquire("door", "ann", **whom), **whom)
        self.until("a lease has run out", lambda: self.acquire(f"short-{round}", "bob", may_refuse=True, **whom))

    def use_data(self, round, **whom):
        for command in (
            ["add", "visits", 7],
            ["add", "visits", -2],
            ["write", "motto", f"grüße {round}"],
            ["insert", "tags", f"kept-{round}"],
            ["insert", "tags", "gone"],
            ["remove", "tags", "gone"],
            ["add", "deleted", 1],
            ["delete", "deleted"],
        ):
            self.do("data", *command, **whom)

    def use_alone(self, nodes, round):
        """Only these nodes run, and the first takes changes without a quorum."""
        for node in self.nodes:
            if node not in nodes:
                self.stop(node)
        self.until("there is no quorum", lambda: "degraded" in self.status(self.program).get(nodes[0], {}))
        for command in (["add", "visits", 100], ["write", "motto", f"alone {round}"], ["insert", "tags", f"alone-{round}"]):
            self.alone(nodes[0], *command)

    def alone(self, node, *command):
        done = self.run(self.program, "data", *command, *self.to(node=node), "--without-quorum", "--json", "--timeout", "1s")
        require(done.returncode == 0, done.stderr)
        return rows_of(done)

    def fill(self, until, group=1):
        """Opens one session again and again until the leader's log begins after the entry `until`: it has a snapshot."""
        def leader():
            return next((row for row in self.status(self.program, group).values() if row["role"] == "leader"), None)

        opens = frame_of(REQUEST, group, bytes([1, 0, 0, 77])) * 64
        while (row := self.until("a node leads", leader))["first"] <= until:
            with socket.create_connection(host_and_port(self.listen[row["node"]]), 10) as connection:
                stream = connection.makefile("rb")
                connection.sendall(frame_of(HELLO, group, bytes([1])))
                read_frame(stream)
                # Few entries should follow the snapshot. A hybrid group makes it when its members wish a new epoch.
                before = {"raft": 32_768 - row["last"], "many": 1_024 - row["last"], "hybrid": 512}[self.kind]
                for _ in range(max(1, before // 64)):
                    connection.sendall(opens)
                    for _ in range(64):
                        read_frame(stream)
            time.sleep(0.3)

    def settle(self, groups=(1,), replicas=None):
        def is_equal(group):
            rows = self.status(self.program, group)
            ends = {row[end] for row in rows.values() for end in ("applied", "last") if end in row}
            return len(rows) == (replicas or len(self.processes)) and len(ends) == 1

        for group in groups:
            self.until("all nodes have everything", lambda: is_equal(group))

    def content(self, group=1):
        """The leases, their changes and the data, as the program answers them. It takes a last lease."""
        last = "after-restore" if self.is_restored else "last"
        token = self.acquire(last, "eve", group=group)
        leases = [{key: row[key] for key in ("scope", "holder", "token")} for row in self.do("lease", "list", group=group)]
        command = [self.program, "lease", "watch", "--json", *self.to(group), "--timeout", "20s"]
        # A node that began with a snapshot or a backup has forgotten the earlier changes.
        for after in (0, token - 1):
            events = []
            with subprocess.Popen([*command, "--after", str(after)], cwd=self.home, stdout=subprocess.PIPE) as watch:
                while not events or events[-1].get("scope", last) != last:
                    events.append(json.loads(watch.stdout.readline()))
                watch.kill()
            if "scope" in events[-1]:
                break
        content = {"leases": leases, "events": [it for it in events if "scope" in it]}
        if self.kind != "council":
            content["data"] = self.data(lambda *command: self.do("data", *command, group=group))
        return content

    def data(self, ask):
        return {row["name"]: ask("show", row["name"])[0] for row in ask("list")}

    def save(self, to, content, nodes, more=()):
        """Kills the nodes, and stores the folders of these."""
        self.close()
        to.mkdir(parents=True)
        names = [*more, *(name for node in nodes for name in (f"{node}.toml", f"data{node}"))]
        paths = [path for name in names for path in (self.home / name, *sorted((self.home / name).rglob("*")))]
        lines = []
        for path in paths:
            name = path.relative_to(self.home)
            if path.is_dir():
                lines.append(f"folder {name}")
            # What a spare segment holds has no meaning, and it is as long as the log before the snapshot.
            elif path.name != "spare":
                whole = path.read_bytes()
                lines.append(f"{len(whole)} {name}")
                if trimmed := whole.rstrip(b"\0"):
                    (to / name).parent.mkdir(parents=True, exist_ok=True)
                    (to / name).write_bytes(trimmed)
        (to / "files.txt").write_text("\n".join(lines) + "\n")
        content.setdefault("wall_ms", int(time.time() * 1_000))
        (to / "content.json").write_text(json.dumps(content, indent=1, ensure_ascii=False) + "\n")


def main(program, recorder, release, frames, *names):
    for make, kind in runpy.run_path(f"{release}/make.py")["FOLDERS"]:
        if names and make.__name__ not in names:
            continue
        with tempfile.TemporaryDirectory() as home:
            relays = Relays()
            maker = Maker(kind, Path(home), Path(program).absolute(), Path(recorder).absolute(), relays)
            try:
                make(maker, Path(release) / "folders" / make.__name__)
            except Exception:
                print(maker.logs())
                raise
            finally:
                maker.close()
        with open(frames, "a") as file:
            file.writelines(f"{form} {frame.hex()}\n" for form, frame in list(relays.frames))
        print(f"{make.__name__}: made;", dict(collections.Counter(form for form, _ in list(relays.frames))), flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
