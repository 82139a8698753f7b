"""Groups of real processes on this machine, of every kind, for `upgrade.py` and `folders.py`."""

import json
import random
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

    `kind` is raft, council, hybrid or many. `route(address, is_council)` gives the address by which others reach
    one on which a node listens.
    """

    def __init__(self, kind, home, program, route=lambda address, is_council: address):
        self.kind, self.home, self.program = kind, home, program
        self.nodes = {"council": [0, 1, 2, 3], "hybrid": [1, 2, 3, 4]}.get(kind, [1, 2, 3])
        self.processes = {}
        self.listen = {node: free_address() for node in self.nodes}
        self.reach = {node: route(it, kind == "council") for node, it in self.listen.items()}
        if kind == "hybrid":
            self.council = {node: free_address() for node in self.nodes}
            self.reach_council = {node: route(it, True) for node, it in self.council.items()}
        home.mkdir(parents=True, exist_ok=True)
        if kind in ("council", "hybrid"):
            file = "data{}/key" if kind == "council" else "data{}/council/key"
            self.keys = {node: self.key(file.format(node), 1 + node) for node in self.nodes}
            self.clients = {name: self.key(f"{name}.key", 11 + at) for at, name in enumerate(["ann", "bob", "eve"])}
        for node in self.nodes:
            (home / f"{node}.toml").write_text(self.file_of(node, node))
        (home / "client.toml").write_text(self.file_of(self.nodes[0], None))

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
        """The configuration of a node. It has the addresses by which others reach each node, except for `direct`."""
        number = "slot" if self.kind == "council" else "id"
        text = f'[node]\n{number} = {node}\nlisten = "{self.listen[node]}"\ndata = "data{node}"\n'
        text += {
            "raft": "[consensus_group]\nheartbeat_timeout_ms = 300\n",
            # A short window makes members compare their states every four positions.
            "council": "[group]\nwindow = 16\n",
            "hybrid": '[consensus_group]\ntolerates = "byzantine"\nheartbeat_timeout_ms = 300\n',
            "many": "[groups]\nelection_timeout_ms = 300\n",
        }[self.kind]
        for member in self.nodes:
            is_direct = member == direct
            text += f'[[member]]\n{number} = {member}\naddress = "{(self.listen if is_direct else self.reach)[member]}"\n'
            if self.kind == "hybrid":
                text += f'council = "{(self.council if is_direct else self.reach_council)[member]}"\n'
            if self.kind in ("council", "hybrid"):
                text += f'key = "{self.keys[member]}"\n'
        if self.kind in ("council", "hybrid"):
            for at, (name, key) in enumerate(self.clients.items()):
                text += f'[[client]]\nid = {at + 1}\nkey = "{key}"\n'
                text += f'holder = "{name}"\n' if self.kind == "hybrid" else ""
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
            time.sleep(0.1)
        return result

    def run(self, program, *arguments):
        command = [program, *map(str, arguments)]
        return subprocess.run(command, cwd=self.home, capture_output=True, text=True, timeout=2 * PATIENCE)

    def to(self, group=1, key=None, node=None):
        """The options that say whom a command asks. With the name of a key, the council of a hybrid group."""
        if self.kind == "council" or key and self.kind == "hybrid":
            return ["--council", "client.toml", "--key", f"{key or 'eve'}.key"]
        nodes = ",".join(self.reach.values()) if node is None else self.reach[node]
        return ["--nodes", nodes] + ([] if group is None else ["--group", str(group)])

    def ask(self, program, *arguments, may_refuse=False, json=True, **whom):
        """Runs a command of a client, and returns its rows. None if it was refused."""
        done = self.run(program, *arguments, *self.to(**whom), "--timeout", f"{PATIENCE}s", *["--json"] * json)
        if may_refuse and done.returncode == 1:
            return None
        require(done.returncode == 0, f"`{' '.join(map(str, arguments))}` has failed: {done.stderr.strip()}")
        return rows_of(done) if json else []

    def status(self, program, group=1):
        """The rows of the nodes that answer, by their numbers."""
        if self.kind == "council":
            command, number = ["council", "status", "--config", "client.toml", "--key", "eve.key"], "member"
        else:
            command, number = ["status", *self.to(group)], "node"
        rows = rows_of(self.run(program, *command, "--json", "--timeout", "1s"))
        return {row[number]: row for row in rows if "error" not in row}

    def is_listening(self, node):
        with socket.socket() as probe:
            return probe.connect_ex(host_and_port(self.listen[node])) == 0

    def logs(self):
        files = sorted(self.home.glob("*.log"))
        last = lambda file: file.read_text(errors="replace").splitlines()[-8:]
        return "\n".join(f"{file.name}: {line}" for file in files for line in last(file))
