#!/usr/bin/env python3
"""Fails if a tracked page has a dead relative link or names a source file that does not exist, if a guide sends its reader into the
source or the tests, or if a tracked file names a place where Quorate is not published.

Ends with `links: ok`. Uses no network.
"""

import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parent.parent

# Quorate has no public repository and is in no registry. Each pattern has an example that it must find.
UNPUBLISHED = [
    (r"(github\.com|gitlab\.com|codeberg\.org|ghcr\.io|docker\.io)[/:]([\w.-]+/)?quorate", "https://github.com/quorate/quorate"),
    (r"(docs\.rs|crates\.io|lib\.rs|shields\.io)/([\w-]+/)*quorate", "https://docs.rs/quorate-std"),
    (r"cargo (install|add)( --locked)? quorate(?![^`\n]*--(git|path))", "cargo install quorate-cli"),
    (r'\bquorate[\w-]* = ("\d|\{(?![^}]*\b(path|git|workspace)\b)[^}]*\bversion\b)', 'quorate = { version = "0.1" }'),
    (r"^(repository|homepage|documentation)(\.workspace)? = ", "repository.workspace = true"),
]
LINK = re.compile(r"\]\(<?([^)\s>]+)|^\[[^]]+\]: +(\S+)|\b(?:src|href)=\"([^\"]+)\"")
SOURCE = re.compile(r"`((?:[\w.-]+/)+[\w-]+\.rs|(?:[\w-]+/)*(?:src|tests|adapters)/[\w./-]+)`")

# These pages of the manual may link to the source: for an exact layout, for the method of a figure, or for a firmware to copy.
REFERENCES = {"formats.md", "performance.md", "comparison.md", "boards.md"}


def is_for_contributors(page, target):
    is_guide = page.parent == ROOT / "docs" and page.name not in REFERENCES
    folders = set(target.relative_to(ROOT).parts)
    return is_guide and bool(folders & {"src", "tests"}) and "examples" not in folders


def prose(page):
    """Yields the lines of a page that are outside blocks of code, with their numbers."""
    is_code = False
    for number, line in enumerate(page.read_text().splitlines(), 1):
        if line.lstrip().startswith("```"):
            is_code = not is_code
        elif not is_code:
            yield number, line


def anchors(page):
    headings = (line.lstrip("#").strip() for _, line in prose(page) if re.match("#+ ", line))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def dead_links(page, tracked):
    for number, line in prose(page):
        for link in LINK.finditer(re.sub("`[^`]*`", "", line)):
            link = link[link.lastindex]
            if re.match("[a-z]+:", link):
                continue
            path, _, anchor = unquote(link).partition("#")
            target = (page.parent / path).resolve() if path else page
            if target not in tracked:
                yield number, f"{link} leads to no tracked file"
            elif anchor and target.suffix == ".md" and anchor not in anchors(target):
                yield number, f"{link} leads to no heading"
            elif is_for_contributors(page, target):
                yield number, f"{link} leads into the source or the tests; state the fact in the guide, or name the page of `cargo doc`"


def missing_sources(page, tracked):
    """A page may name a source file or folder by the end of its path, and a file that it lets its reader write."""
    written = re.findall(r"^<!-- (\S+) -->$", page.read_text(), re.MULTILINE)
    for number, line in prose(page):
        for name in SOURCE.findall(line):
            if "/target" not in name and name not in written and not any(str(path).endswith(f"/{name.rstrip('/')}") for path in tracked):
                yield number, f"{name} is no tracked file"


def unpublished(file):
    text = file.read_text(errors="replace")
    for pattern, _ in UNPUBLISHED:
        for found in re.finditer(pattern, text, re.MULTILINE):
            yield text.count("\n", 0, found.start()) + 1, f"Quorate is not published there: {found[0]}"


def main():
    assert all(re.search(pattern, example) for pattern, example in UNPUBLISHED)
    names = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
    files = [ROOT / name for name in names if (ROOT / name).is_file()]
    assert ROOT / "README.md" in files
    tracked = {*files, *(folder for file in files for folder in file.parents if folder.is_relative_to(ROOT))}
    faults = []
    for file in files:
        found = [] if file == Path(__file__).resolve() else list(unpublished(file))
        if file.suffix == ".md":
            found += [*dead_links(file, tracked), *missing_sources(file, tracked)]
        faults += (f"{file.relative_to(ROOT)}:{number}: {what}" for number, what in found)
    print(*faults, "links: failed" if faults else "links: ok", sep="\n")
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
