"""Makes data folders with the program of a release, and records the frames that its nodes and clients send.

    folders.py PROGRAM FOLDERS FRAMES

FOLDERS gets a subfolder for each kind of node. `files.txt` in it lists the files with their lengths, because each is
stored without the zeros at its end. `content.json` says what the program has answered about the state.
FRAMES gets one frame a line, after the name of its form, for the example `record_frames`.
"""

import collections
import json
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from nodes import Group, free_address, host_and_port, require, rows_of

HELLO, MEMBER, REQUEST, REPLY = range(4)
# The group in frames between nodes with many groups, and the number of the request for a backup.
NODES, BACKUP = 2**64 - 1, 2**64 - 1 - 10_000
# Longer frames are not recorded.
LONGEST = 4_000


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def frame_of(kind, group, body):
    frame, crc = struct.pack("<IBBHQ", len(body), 1, kind, 0, group) + body, 0xFFFFFFFF
    for byte in frame:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return frame + struct.pack("<I", crc ^ 0xFFFFFFFF)


def read_frame(stream):
    head = stream.read(16)
    if len(head) < 16:
        return None
    length = struct.unpack_from("<I", head)[0] + 4
    rest = stream.read(length)
    return head + rest if len(rest) == length else None


def form_of(kind, is_council, is_answer, first, frame):
    """The name that `a5e9f02/forms.rs` has for a frame. `first` is the first frame of the side that has connected."""
    what, group = frame[5], struct.unpack_from("<Q", frame, 8)[0]
    if is_council:
        packet = "hybrid-packet" if kind == "hybrid" else "council-packet"
        return ["nonce" if is_answer else "signed-hello", packet, f"{kind}-request", f"{kind}-reply"][what]
    if group == NODES:
        return "batch" if what == MEMBER else "node-answer" if is_answer else "node-hello"
    if what == HELLO:
        return "first" if not is_answer else "welcome" if first[16] < 2 else "answer"
    if what == REPLY and frame[16:].startswith(varint(BACKUP)):
        return "backup-part"
    state = "directory" if group == 0 else "custody" if kind == "hybrid" else "table"
    return "member" if what == MEMBER else f"{state}-{'request' if what == REQUEST else 'reply'}"


class Relays:
    """Stands before each node, and keeps the frames that pass."""

    def __init__(self):
        self.frames = {}

    def route(self, kind, address, is_council):
        mine = free_address()
        listener = socket.create_server(host_and_port(mine))
        threading.Thread(target=self.accept, args=[listener, address, (kind, is_council)], daemon=True).start()
        return mine

    def accept(self, listener, address, place):
        while True:
            near, _ = listener.accept()
            try:
                far = socket.create_connection(host_and_port(address))
            except OSError:
                near.close()
                continue
            first = []
            for ends in ((near, far, False), (far, near, True)):
                ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self.copy, args=[*ends, first, place], daemon=True).start()

    def copy(self, source, sink, is_answer, first, place):
        try:
            stream = source.makefile("rb")
            while frame := read_frame(stream):
                if not is_answer and not first:
                    first.append(frame)
                if len(frame) <= LONGEST:
                    self.frames[form_of(*place, is_answer, first and first[0], frame), frame] = None
                sink.sendall(frame)
        except OSError:
            pass
        try:
            sink.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass


class Maker(Group):
    def __init__(self, kind, home, program, relays):
        super().__init__(kind, home, program, lambda *place: relays.route(kind, *place))

    def do(self, *command, **options):
        return self.ask(self.program, *command, **options)

    def start_all(self, nodes=None):
        for node in nodes or self.nodes:
            self.start(node, self.program)

    def acquire(self, scope, holder, duration="24h", **options):
        rows = self.do("lease", "acquire", scope, "--holder", holder, "--for", duration, **options)
        return rows and rows[0]["token"]

    def use_leases(self, round, **whom):
        """Every command about leases, with every result: granted, renewed, released, refused, expired."""
        self.acquire(f"short-{round}", "eve", "500ms", **whom)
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

    def settle(self, groups=(1,)):
        def is_equal(group):
            rows = self.status(self.program, group)
            ends = {row[end] for row in rows.values() for end in ("applied", "last") if end in row}
            return len(rows) == len(self.processes) and len(ends) == 1

        for group in groups:
            self.until("all nodes have everything", lambda: is_equal(group))

    def content(self, group=1):
        """The leases, their changes and the data, as the program answers them. It takes a last lease."""
        self.acquire("last", "eve", group=group)
        leases = [{key: row[key] for key in ("scope", "holder", "token")} for row in self.do("lease", "list", group=group)]
        command = [self.program, "lease", "watch", "--json", *self.to(group), "--timeout", "20s"]
        events = []
        with subprocess.Popen(command, cwd=self.home, stdout=subprocess.PIPE) as watch:
            while not events or events[-1].get("scope") != "last":
                events.append(json.loads(watch.stdout.readline()))
            watch.kill()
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
        paths = [self.home / name for name in more]
        for node in nodes:
            paths += [self.home / f"{node}.toml", self.home / f"data{node}", *sorted((self.home / f"data{node}").rglob("*"))]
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
        content["wall_ms"] = int(time.time() * 1_000)
        (to / "content.json").write_text(json.dumps(content, indent=1, ensure_ascii=False) + "\n")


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
    it.nodes += [4, 5]
    for node in (4, 5):
        it.listen[node] = it.reach[node] = free_address()
    for node in it.nodes:
        (it.home / f"{node}.toml").write_text(it.file_of(node, node))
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


def main(program, folders, frames):
    relays = Relays()
    kinds = [(raft, "raft"), (unmerged, "raft"), (exchange, "raft"), (council, "council"), (hybrid, "hybrid"), (many, "many")]
    for make, kind in kinds:
        with tempfile.TemporaryDirectory() as home:
            maker = Maker(kind, Path(home), Path(program).absolute(), relays)
            try:
                make(maker, Path(folders) / make.__name__)
            except Exception:
                print(maker.logs())
                raise
            finally:
                maker.close()
        print(f"{make.__name__}: made", flush=True)
    Path(frames).write_text("".join(f"{form} {frame.hex()}\n" for form, frame in list(relays.frames)))
    print(dict(collections.Counter(form for form, _ in list(relays.frames))))


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
