#!/usr/bin/env python3
"""distant.py ROUND_TRIP_MS COMMAND...: runs a command in a network of its own, in which 192.0.2.2 is this machine from afar.

Each IP packet to that address returns after half the round trip, with its source and its destination exchanged. So TCP's handshake and
its windows meet the delay too. The command gets the round trip in $ROUND_TRIP_MS. Needs root, `unshare` and `ip`."""
import collections, fcntl, os, select, struct, subprocess, sys, time

if "ROUND_TRIP_MS" not in os.environ:
    os.execvpe("unshare", ["unshare", "-n", sys.executable, *sys.argv], {**os.environ, "ROUND_TRIP_MS": sys.argv[1]})
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
device, delay, under_way = os.open("/dev/net/tun", os.O_RDWR), int(sys.argv[1]) / 2000, collections.deque()
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"far", IFF_TUN | IFF_NO_PI))
subprocess.run("ip link set lo up && ip address add 192.0.2.1/24 dev far && ip link set far up", shell=True, check=True)
command = subprocess.Popen(sys.argv[2:])
while command.poll() is None:
    if select.select([device], [], [], max(under_way[0][0] - time.monotonic(), 0) if under_way else 0.1)[0]:
        packet = os.read(device, 65536)
        if packet[0] >> 4 == 4:  # The checksums are sums, so the exchange leaves them right.
            under_way.append((time.monotonic() + delay, packet[:12] + packet[16:20] + packet[12:16] + packet[20:]))
    while under_way and under_way[0][0] <= time.monotonic():
        os.write(device, under_way.popleft()[1])
sys.exit(command.returncode)
