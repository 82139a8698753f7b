"""Groups of real processes on this machine, of every kind, for `upgrade.py` and `folders.py`."""

import json
import random
import re
import shutil
import signal
import socket
import subprocess
import time

# How long anything may take, in seconds. Only a failure waits so long, so a loaded machine does no harm.
PATIENCE = 90


class Failed(Exception):
    pass


def require(holds, otherwise):
    if not holds:
        raise Failed(otherwise)


# Below the ports of outgoing connections and of the other tests. None is given twice.
PORTS = iter(random.sample(range(10_000, 20_000), 10_000))


def free_address():
    for port in PORTS:
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return f"127.0.0.1:{port}"


def host_and_port(address):
    host, port = address.split(":")
    return host, int(port)


def rows_of(done):
    return [json.loads(line) for line in done.stdout.splitlines()]


class Group:
    """The files and the processes of a group in the folder `home`.

    `kind` is raft, council, hybrid, many or hybrid-many. `route(address, is_council)` gives the address by which others
    reach one on which a node listens.
    """

    # The names of the clients' keys, in the order of their numbers.
    CLIENTS = ["ann", "bob", "eve"]

    def __init__(self, kind, home, program, route=lambda address, is_council: address):
        self.kind, self.home, self.program, self.route = kind, home, program, route
        self.is_hybrid, self.is_cluster = kind.startswith("hybrid"), kind.endswith("many")
        self.has_keys = self.is_hybrid or kind == "council"
        self.processes = {}
        home.mkdir(parents=True, exist_ok=True)
        if self.has_keys:
            self.clients = {name: self.key(f"{name}.key", 11 + self.CLIENTS.index(name)) for name in self.CLIENTS}
            self.operator = self.key("operator.key", 20)
        self.found([0, 1, 2, 3] if kind == "council" else [1, 2, 3, 4] if self.is_hybrid else [1, 2, 3])

    def found(self, nodes, first_key=1):
        """Writes the files of a new group."""
        self.nodes, self.first_key = [], first_key
        self.listen, self.reach, self.council, self.reach_council, self.keys = {}, {}, {}, {}, {}
        for node in nodes:
            self.add(node)
        self.write_files(nodes)

    def add(self, node):
        """Gives a node its addresses and its key."""
        self.nodes.append(node)
        self.give_addresses(node)
        if self.has_keys:
            # The bytes from 11 to 20 are those of the clients and of the operator.
            byte = self.first_key + node + 100 * (node >= 10)
            self.keys[node] = self.key(f"data{node}/{'council/' * self.is_hybrid}key", byte)

    def give_addresses(self, node):
        self.listen[node] = free_address()
        self.reach[node] = self.route(self.listen[node], self.kind == "council")
        if self.is_hybrid:
            self.council[node] = free_address()
            self.reach_council[node] = self.route(self.council[node], True)

    def write_files(self, nodes):
        for node in nodes:
            (self.home / f"{node}.toml").write_text(self.file_of(node, node))
        (self.home / "client.toml").write_text(self.file_of(self.nodes[0], None))

    def key(self, name, byte):
        """Makes a key file, and returns its public key. It is one byte 32 times, so nobody takes it for a secret."""
        file = self.home / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o600)
        file.write_bytes(bytes([byte]) * 32)
        done = self.run(self.program, "council", "key", name)
        require(done.returncode == 0, done.stderr)
        return done.stdout.strip()

    def file_of(self, node, direct):
        """The configuration of a node. It has the addresses by which others reach each node, except for the council of `direct`."""
        number = "slot" if self.kind == "council" else "id"
        text = f'[node]\n{number} = {node}\nlisten = "{self.listen[node]}"\ndata = "data{node}"\n'
        if self.kind != "council" and self.reach[node] != self.listen[node]:
            text += f'advertise = "{self.reach[node]}"\n'
        hybrid = '[consensus_group]\ntolerates = "byzantine"\nheartbeat_timeout_ms = 300\n'
        text += {
            "raft": "[consensus_group]\nheartbeat_timeout_ms = 300\n",
            # A short window makes members compare their states every four positions.
            "council": "[group]\nwindow = 16\n",
            "hybrid": hybrid,
            "many": "[groups]\nelection_timeout_ms = 300\n",
            "hybrid-many": hybrid.replace("300", "1000") + "request_timeout_ms = 3000\n[groups]\n",
        }[self.kind]
        text += f'operator = "{self.operator}"\n' if self.is_hybrid else ""
        for member, address in self.reach.items():
            text += f'[[member]]\n{number} = {member}\naddress = "{address}"\n'
            if self.is_hybrid:
                text += f'council = "{(self.council if member == direct else self.reach_council)[member]}"\n'
            if self.has_keys:
                text += f'key = "{self.keys[member]}"\n'
        for at, name in enumerate(self.CLIENTS if self.has_keys else ()):
            text += f'[[client]]\nid = {at + 1}\nkey = "{self.clients[name]}"\n'
            text += f'holder = "{name}"\n' if self.is_hybrid else ""
        return text

    def serve(self, node):
        return ["council"] * (self.kind == "council") + ["serve", "--config", f"{node}.toml"]

    def start(self, node, program, flags=()):
        with open(self.home / f"{node}.log", "ab") as log:
            command = [program, *self.serve(node), *flags]
            self.processes[node] = subprocess.Popen(command, cwd=self.home, stdout=log, stderr=log)

    def stop(self, node, how=signal.SIGTERM):
        self.require_running()
        process = self.processes[node]
        process.send_signal(how)
        code = process.wait(PATIENCE)
        del self.processes[node]
        # A member of a council has no handler for signals.
        is_killed = how == signal.SIGKILL or self.kind == "council"
        require(code == 0 or is_killed and code == -how, f"node {node} has ended with code {code}")

    def close(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
        self.processes.clear()

    def require_running(self):
        for node, process in self.processes.items():
            require(process.poll() is None, f"node {node} has ended by itself with code {process.returncode}")

    def until(self, what, holds):
        """Waits until `holds` returns something true, and returns that."""
        end = time.monotonic() + PATIENCE
        while not (result := holds()):
            self.require_running()
            require(time.monotonic() < end, f"waited {PATIENCE} s in vain until {what}")
            time.sleep(0.25)
        return result

    def run(self, program, *arguments):
        command = [program, *map(str, arguments)]
        return subprocess.run(command, cwd=self.home, capture_output=True, text=True, timeout=2 * PATIENCE)

    def to(self, group=1, key=None, node=None):
        """The options that say whom a command asks. With the name of a key, the council of a hybrid group."""
        if self.kind == "council" or key and self.is_hybrid:
            return ["--council", "client.toml", "--key", f"{key or 'eve'}.key"] + ["--group", str(group)] * self.is_cluster
        nodes = ",".join(self.reach.values()) if node is None else self.reach[node]
        return ["--nodes", nodes] + ([] if group is None else ["--group", str(group)])

    def ask(self, program, *arguments, may_refuse=False, json=True, **whom):
        """Runs a command of a client, and returns its rows. None if it was refused."""
        done = self.run(program, *arguments, *self.to(**whom), "--timeout", f"{PATIENCE}s", *["--json"] * json)
        if may_refuse and done.returncode == 1:
            return None
        require(done.returncode == 0, f"`{' '.join(map(str, arguments))}` has failed: {done.stderr.strip()}")
        return rows_of(done) if json else []

    def operate(self, program, *arguments):
        """Runs a command about the groups or the members."""
        whom = ["--config", "client.toml", "--key", "operator.key"] if self.is_hybrid else self.to(None)
        done = self.run(program, *arguments, *whom, "--timeout", f"{PATIENCE}s")
        require(done.returncode == 0, f"`{' '.join(map(str, arguments))}` has failed: {done.stderr.strip()}")

    def join(self, program, restart):
        """Lets a new node join, and returns it. `restart(node)` makes a member of a hybrid group read its file again."""
        others, addresses, node = list(self.nodes), ",".join(self.reach.values()), max(self.reach) + 1
        self.add(node)
        self.write_files(self.nodes if self.kind == "hybrid" else [node])
        if not self.is_hybrid:
            (self.home / f"{node}.toml").write_text(self.file_of(node, node).split("[[member]]")[0])
        for other in others if self.kind == "hybrid" else ():
            restart(other)
        self.start(node, program, ["--join", addresses, "--timeout", f"{PATIENCE}s"])
        if self.kind == "hybrid":
            self.operate(program, "council", "members", ",".join(map(str, self.nodes)))
        elif self.kind == "hybrid-many":
            self.operate(program, "cluster", "add", node)
        self.until(f"node {node} has joined", lambda: self.status(program, 0 if self.is_cluster else 1).get(node, {}).get("applied"))
        return node

    def back_up(self, program):
        """Saves all groups as `backup`, and the keys of their members in `former.toml`."""
        self.ask(program, "backup", "backup" + "/" * self.is_cluster, group=0 if self.is_cluster else 1, key="eve", json=False)
        shutil.copy(self.home / "client.toml", self.home / "former.toml")

    def restore(self, *programs):
        """Kills all nodes, and makes the folders of a new group from the backup. Its founders use these programs in turn."""
        self.close()
        for node in self.reach:
            shutil.rmtree(self.home / f"data{node}")
        self.found([1, 2, 3, 4] if self.is_hybrid else [1], self.first_key + 20)
        flags = ["--trust", "former.toml"] * self.is_hybrid
        for at, node in enumerate(self.nodes):
            done = self.run(programs[at % len(programs)], "restore", "backup", "--config", f"{node}.toml", *flags)
            require(done.returncode == 0, f"the restore of node {node} has failed: {done.stderr.strip()}")
            if self.is_hybrid:
                flags[2:] = re.search(r"--at \d+", done.stdout)[0].split()

    def status(self, program, group=1):
        """The rows of the nodes that answer and have the group, by their numbers."""
        if self.kind == "council":
            command, number = ["council", "status", "--config", "client.toml", "--key", "eve.key"], "member"
        else:
            command, number = ["status", *self.to(group)], "node"
        rows = rows_of(self.run(program, *command, "--json", "--timeout", "1s"))
        return {row[number]: row for row in rows if "error" not in row and row.get("role") != "none"}

    def is_listening(self, node):
        with socket.socket() as probe:
            return probe.connect_ex(host_and_port(self.listen[node])) == 0

    def logs(self):
        files = sorted(self.home.glob("*.log"))
        last = lambda file: file.read_text(errors="replace").splitlines()[-8:]
        return "\n".join(f"{file.name}: {line}" for file in files for line in last(file))
