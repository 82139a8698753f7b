"""Prints `spoken.txt`: one message of each private form from the frames that the nodes of the tests have sent.

    spoken.py TRAFFIC FRAMES

TRAFFIC is the folder that the tests have filled. FRAMES grows by the frames that only their nodes send, as with `folders.py`.
A line has only bytes that follow from the stored folder and from `asked.txt`, and not from the time or from who leads.
"""

import re
import sys
from pathlib import Path

from relays import HELLO, MEMBER, REPLY, REQUEST, frame_of, varint

NUMBER = rb"[\x80-\xff]*[\x00-\x7f]"


def question(below):
    """The pattern for the number of a request, which is so much below the highest."""
    return re.escape(varint(2**64 - 1 - below))


CENSUS, REMOVED, LIVES, IDENTITY, CONFIRM, REFOUND = map(question, (1_050, 1_005, 1_006, 1_101, 1_150, 3_000))
# What stands between that number and the text of a reply, and a number in such a text.
TEXT, DIGITS = rb"\x06" + NUMBER, rb"(?:[89a-f].)*[0-7]."
# The runs, the name, the kind of frame, and a pattern for its body. The first group is kept.
MESSAGES = [
    ("many", "card", HELLO, rb"(\x00" + NUMBER * 2 + rb"\x01" + NUMBER + rb".127\.0\.0.*)"),
    ("many databases", "map-version", MEMBER, rb"(.map\x00" + NUMBER + rb")"),
    ("many", "gossip", MEMBER, rb"(gossip\x01)"),
    ("many", "civil-clock", MEMBER, rb"(.civil clock)"),
    ("hybrid hybrid_many council", "signed-hello", HELLO, rb"^(\x00.{65})$"),
    ("hybrid_many", "item-of-a-later-generation", MEMBER, rb"^(\x00\x00\x01)"),
    ("council", "shared-signature", REQUEST, rb"^(.*\x02\xffshared\xff.{64})$"),
    ("application", "read-lease-question", MEMBER, rb"(read lease\x00)"),
    ("application", "read-lease-promise", MEMBER, rb"(read lease\x01)"),
    ("database", "want", MEMBER, rb"(.\xffstate\x00.*)"),
    ("database", "offer", MEMBER, rb"(\xffstate\x01" + NUMBER + rb")"),
    ("database", "pull", MEMBER, rb"(\xffstate\x02)"),
    ("database", "chunk", MEMBER, rb"(\xffstate\x03)"),
    ("database", "done", MEMBER, rb"(.\xffstate\x06)"),
    ("databases", "want", MEMBER, rb"(.database.{8}\xffstate\x00" + NUMBER + rb")"),
    ("raft", "host-names", MEMBER, rb"(.the host names:.*)"),
    ("raft", "confirmation", REPLY, rb"(" + CONFIRM + TEXT + rb"ready)"),
    ("many", "removed-groups", REPLY, rb"(" + REMOVED + rb".*)"),
    ("many hybrid_many", "census", REPLY, CENSUS + TEXT + rb"([^\n]*\n0 )"),
    ("many", "survey", REPLY, REFOUND + TEXT + rb"(0002" + DIGITS * 2 + rb")"),
    ("many", "holders-and-origin", REPLY, REFOUND + TEXT + rb"0002" + DIGITS * 3 + rb"(.*)"),
    ("many", "no-replica", REPLY, rb"(" + REFOUND + TEXT + rb"0003" + DIGITS * 2 + rb"01" + DIGITS + rb"00)$"),
    ("many", "replica", REPLY, REFOUND + TEXT + rb"(0003" + DIGITS * 2 + rb"01" + DIGITS + rb"01..)"),
    ("many", "outdated-attempt", REPLY, rb"(" + REFOUND + TEXT + rb"0000)$"),
    ("hybrid_many", "probe", MEMBER, rb"(\xff{9}\x01\x01)"),
    ("hybrid_many", "answer-to-a-probe", MEMBER, rb"(\xff{9}\x01\x02)"),
    ("hybrid_many", "roll-call", MEMBER, rb"(\x00\x01" + LIVES + rb"\x00)"),
    ("hybrid_many", "clients-and-lives", MEMBER, rb"(\x00\x02" + LIVES + rb".{37})"),
    ("hybrid_reboot", "held-back", MEMBER, rb"(\x05.quorate: the time is held back)"),
    ("application", "interface", REPLY, IDENTITY + rb".*(0473686f70.*)"),
    ("application_2", "trail", MEMBER, rb"(rules number\x7f" + NUMBER + rb")"),
    ("application_2", "hash-of-the-state", MEMBER, rb"rules number\x7f.*(\x01\x01\x80\x02" + NUMBER + rb")$"),
    ("application_upgrade", "answer-with-a-version", MEMBER, rb"(\x15rules number\x01)"),
]
FORMS = [
    ("council", REQUEST, "council-request"),
    ("council", REPLY, "council-reply"),
    ("batch_again", REQUEST, "hybrid-request"),
    ("batch_again", REPLY, "hybrid-reply"),
    ("application", MEMBER, "shop-member"),
    ("application_upgrade", MEMBER, "shop-member"),
]


def packets_in(frame):
    """The packets in a frame between the nodes of a hybrid cluster, each in the frame that it has in a single group."""
    value = lambda number: sum((byte & 127) << 7 * at for at, byte in enumerate(number))
    rest = frame[16:-4]
    while rest:
        head = re.match(b"(%s)(.)%s(%s)" % (NUMBER, NUMBER, NUMBER), rest, re.DOTALL)
        group, end = value(head[1]), head.end() + value(head[3])
        # The directory has other commands.
        if group != 0 and head[2] == b"\0":
            yield frame_of(MEMBER, group, rest[head.end() : end])
        rest = rest[end:]


def main(traffic, frames):
    def sent(folder, kind):
        return [it for it in map(bytes.fromhex, (Path(traffic) / folder).read_text().split()) if it[5] == kind]

    for folders, name, kind, pattern in MESSAGES:
        for folder in folders.split():
            found = ((it, re.search(pattern, it[16:-4], re.DOTALL)) for it in sent(folder, kind))
            frame, match = next((it for it in found if it[1]), None) or sys.exit(f"no node in {folder} has sent a {name}")
            # A few bytes could stand anywhere, so those at the start of a body come with the header after its length.
            print(folder, name, (frame[4:16] * (match.start(1) == 0) + match[1]).hex())
    with open(frames, "a") as file:
        file.writelines(f"{form} {it.hex()}\n" for folder, kind, form in FORMS for it in sent(folder, kind))
        file.writelines(f"hybrid-packet {it.hex()}\n" for frame in sent("hybrid_many", MEMBER) for it in packets_in(frame))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
