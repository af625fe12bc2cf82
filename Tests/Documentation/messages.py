#!/usr/bin/env python3
"""Checks that every message that the troubleshooting page quotes still exists in the program's sources.

A quote is a code span in the first column of a table, and `…` stands for a part that varies. The fixed parts must
occur in order, close together, in the code of one Swift file. Comments and the test programs do not count.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "Documentation/Operating/Troubleshooting.md"
# The longest source text, usually an interpolation, that one `…` may stand for.
GAP = ".{0,160}?"


def searchable(source: str) -> str:
    """Removes the comment lines of a Swift file, and joins string literals that were split to fit a line."""
    code = re.sub(r"(?m)^ *//.*$", "", source)
    code = " ".join(re.sub(r"\\\n *", "", code).split())
    return code.replace('" + "', "").replace('\\"', '"')


def sources() -> list[str]:
    paths = [path for folder in ("Modules", "Plugins") for path in (ROOT / folder).rglob("*.swift")]
    testing = ROOT / "Modules/Testing"
    return [searchable(path.read_text(encoding="utf-8")) for path in paths if testing not in path.parents]


def quotes(page: str) -> list[tuple[int, str]]:
    """Returns the quotes of a page, each with its line number."""
    return [
        (number, quote)
        for number, line in enumerate(page.splitlines(), 1)
        if line.startswith("| ")
        for quote in re.findall(r"`([^`]+)`", line.split("|")[1])
    ]


def occurs(quote: str, texts: list[str]) -> bool:
    parts = [part for part in quote.split("…") if part.strip()]
    if not parts:
        return False
    longest = max(parts, key=len)
    pattern = re.compile(GAP.join(map(re.escape, parts)))
    return any(longest in text and pattern.search(text) for text in texts)


def main() -> int:
    texts = sources()
    quoted = quotes(PAGE.read_text(encoding="utf-8"))
    stale = [(number, quote) for number, quote in quoted if not occurs(quote, texts)]
    for number, quote in stale:
        print(f"{PAGE.relative_to(ROOT)}:{number}: no source file contains: {quote}")
    print(f"{len(quoted) - len(stale)} of {len(quoted)} quoted messages are in the sources")
    return 1 if stale or not quoted else 0


if __name__ == "__main__":
    sys.exit(main())
