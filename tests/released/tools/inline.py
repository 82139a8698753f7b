#!/usr/bin/env python3
"""Prints rustdoc's JSON of `quorate-host` with the types that it exports from the core's modules `certificates` and `rules`.

`cargo semver-checks` reads one crate at a time, so it takes a type that has moved to another crate for removed. With the definition in
the place of each `pub use` and alias, it compares their fields, variants, methods and traits with the released ones.

    tests/released/tools/inline.py FOLDER      the folder that `api.sh` prints
"""

import json
import sys
from pathlib import Path

MOVED = [["quorate", "certificates"], ["quorate", "rules"]]
# The core's numbers of items and crates are raised by this, beyond all of the host's.
OFFSET = 10_000_000
# The keys under which an item lists its parts.
PARTS = {"items", "impls", "fields", "variants", "tuple"}


def renumbered(value, parts, key=None):
    """A value of the core with raised numbers. Adds the items that belong to it to `parts`."""
    if isinstance(value, dict):
        return {name: {} if name == "links" else renumbered(it, parts, name) for name, it in value.items()}
    if isinstance(value, list):
        return [renumbered(it, parts, key) for it in value]
    if type(value) is not int:
        return value
    if key in PARTS:
        parts.append(value)
    return value + OFFSET if key in PARTS or key == "id" or (key == "crate_id" and value) else value


def main(folder):
    core, host = (json.loads((folder / f"{name}.json").read_text()) for name in ("quorate", "quorate_host"))
    moved = {tuple(it["path"]): number for number, it in core["paths"].items() if it["path"][:2] in MOVED}
    parts = []
    for item in host["index"].values():
        use, alias = item["inner"].get("use"), item["inner"].get("type_alias")
        target = use or (alias and alias["type"].get("resolved_path"))
        path = target and host["paths"].get(str(target["id"]))
        if item["visibility"] != "public" or not path or tuple(path["path"]) not in moved:
            continue
        source = moved[tuple(path["path"])]
        if alias:
            # An alias fixes the kind of proof, so the type has only the alias's parameters.
            core["index"][source]["inner"]["struct"]["generics"] = alias["generics"]
            use = {"source": "::".join(path["path"]), "name": item["name"], "is_glob": False}
            item.update(name=None, inner={"use": use})
        use["id"] = renumbered(int(source), parts, "items")
    while parts:
        number = parts.pop()
        if str(number + OFFSET) not in host["index"]:
            host["index"][str(number + OFFSET)] = renumbered(core["index"][str(number)], parts)
    for table in ("paths", "external_crates"):
        host[table].update({str(int(number) + OFFSET): renumbered(it, []) for number, it in core[table].items()})
    print(json.dumps(host))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
