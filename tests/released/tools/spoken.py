"""Prints `spoken.txt`: one message of each private form from the frames that the nodes of the tests have sent.

    spoken.py TRAFFIC FRAMES

TRAFFIC is the folder that the tests have filled. FRAMES grows by the frames that only their nodes send, as with `folders.py`.
A line has only bytes that follow from the stored folder, and not from the time or from who leads.
"""

import re
import sys
from pathlib import Path

from relays import HELLO, MEMBER, REPLY, REQUEST

NUMBER = rb"[\x80-\xff]*[\x00-\x7f]"
# The folders, the name, the kind of frame, and a pattern for its body. The first group is kept.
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
]
FORMS = [("council", REQUEST, "council-request"), ("council", REPLY, "council-reply"), ("application", MEMBER, "shop-member")]


def main(traffic, frames):
    def sent(folder, kind):
        return [it for it in map(bytes.fromhex, (Path(traffic) / folder).read_text().split()) if it[5] == kind]

    for folders, name, kind, pattern in MESSAGES:
        for folder in folders.split():
            found = ((it, re.search(pattern, it[16:-4], re.DOTALL)) for it in sent(folder, kind))
            frame, match = next((it for it in found if it[1]), None) or sys.exit(f"nobody in {folder} has sent a {name}")
            # A few bytes could stand anywhere, so those at the start of a body come with the header after its length.
            print(folder, name, (frame[4:16] * (match.start(1) == 0) + match[1]).hex())
    with open(frames, "a") as file:
        file.writelines(f"{form} {it.hex()}\n" for folder, kind, form in FORMS for it in sent(folder, kind))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
