#!/usr/bin/env python3
"""Uses `quorate lease run` from an interactive shell on a terminal. `tests/workers.sh` runs this.

    tests/terminal.py PROGRAM NODES
"""
import os, pty, re, select, subprocess, sys, time

program, nodes = sys.argv[1:]
JOB = """
import os, signal, sys, time
signals = []
signal.signal(signal.SIGINT, lambda *_: signals.append(1))
print("job", os.getpid(), flush=True)
print("read", input().upper(), flush=True)
while not signals: time.sleep(0.01)
time.sleep(0.5)
sys.exit(40 + len(signals))
"""
shell, terminal = pty.fork()
if shell == 0:
    os.execvpe("bash", ["bash", "--norc", "--noediting", "+o", "history", "-i"], {**os.environ, "JOB": JOB, "PS1": "ready> ", "Q": program, "LC_ALL": "C"})
seen = ""


def type_and_expect(keys, pattern):
    global seen
    os.write(terminal, keys.encode())
    limit = time.monotonic() + 60
    while not (found := re.search(pattern, seen, re.S)):
        if not select.select([terminal], [], [], max(0, limit - time.monotonic()))[0]:
            sys.exit(f"terminal: after {keys!r}, expected {pattern!r} in {seen!r}")
        seen += os.read(terminal, 4096).decode(errors="replace")
    seen = seen[found.end():]
    return found


run = f'"$Q" lease run terminal --for 1m --nodes {nodes} --'
type_and_expect("", "ready> ")
job = type_and_expect(f'{run} python3 -c "$JOB"\n', r"job (\d+)\s")[1]
# Ctrl-Z and `fg` work, the command reads the terminal, and it gets one SIGINT for one Ctrl-C.
type_and_expect("\x1a", "Stopped.*ready> ")
# Until the command has stopped too, it could read what is meant for the shell.
while not subprocess.check_output(["ps", "-o", "stat=", "-p", job]).strip().startswith(b"T"):
    time.sleep(0.01)
type_and_expect("fg\n", "lease run")
type_and_expect("hello\n", "read HELLO")
type_and_expect("\x03", "ready> ")
type_and_expect("echo code $?\n", "code 41")
# The other commands of a pipeline can read the terminal too.
type_and_expect(f"{run} sh -c 'echo $((6 * 7)); exec sleep 100' | (read a; echo got $a; read b </dev/tty; echo got $b)\n", "got 42")
type_and_expect("more\n", "got more")
type_and_expect("\x03", "ready> ")
type_and_expect("echo code ${PIPESTATUS[0]}\n", "code 130")
# Ctrl-C reaches a command that has made a process group of its own, and ends the shell's loop.
type_and_expect(f"for n in 1 2; do {run} timeout 100 sh -c 'echo $((6 * 8)); exec sleep 100'; done\n", r"48\s")
type_and_expect("\x03", "ready> ")
type_and_expect("echo code $? round $n\n", "code 130 round 1")
type_and_expect(f'"$Q" lease get terminal --nodes {nodes}\n', "terminal is not held")
os.write(terminal, b"exit\n")
print("terminal: ok")
