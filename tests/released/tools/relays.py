"""Records the frames between real processes, each with the name of its form."""

import socket
import struct
import threading

from nodes import host_and_port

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
    """The name that the files `forms.rs` have for a frame. `first` is the first frame of the side that has connected."""
    what, group = frame[5], struct.unpack_from("<Q", frame, 8)[0]
    if is_council:
        return ["nonce" if is_answer else "signed-hello", f"{kind}-packet", f"{kind}-request", f"{kind}-reply"][what]
    if group == NODES:
        return "batch" if what == MEMBER else "node-answer" if is_answer else "node-hello"
    if what == HELLO:
        return "first" if not is_answer else "welcome" if first[16] < 2 else "answer"
    if what == REPLY and frame[16:].startswith(varint(BACKUP)):
        return "backup-part"
    state = "directory" if group == 0 else "custody" if kind.startswith("hybrid") else "table"
    return "member" if what == MEMBER else f"{state}-{'request' if what == REQUEST else 'reply'}"


class Relays:
    """Stands before each node, and keeps the frames that pass."""

    def __init__(self):
        self.frames = {}

    def route(self, kind, address, is_council):
        """The relay has the node's port at another address, so a test that finds nodes by their ports needs no relays."""
        mine = f"127.0.0.2:{host_and_port(address)[1]}"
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
