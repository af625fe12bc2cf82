#!/usr/bin/env python3
"""Prints the reference of the status fields as Markdown, and fails if a field has no documentation comment.

It reads the Swift sources and needs no build, so it relies on the layout that `swift format` gives them.
"""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
INTRODUCTION = """\
# Status fields

`borealis status DIR --json` prints the object [Status](#status), and `borealis global status DIR --json` prints
[Global status](#global-status). Fields that do not apply, are unknown or have nothing to report are omitted, and later
releases can add fields. Timestamps are nanoseconds since 1970.

This page is generated from the sources. The manual's page "Status, events and metrics" has further notes.
"""
# The type that each section describes. A section also describes the types in it that have no section of their own.
SECTIONS = {
    "Status": "ClusterStatus",
    "Instances": "ClusterStatus.Instance",
    "Storage nodes": "ClusterStatus.Node",
    "Fleet": "FleetStatus",
    "Regions": "ClusterStatus.Region",
    "Availability": "ClusterStatus.Availability",
    "Processes": "ProcessStatus",
    "Endpoints": "ClusterStatus.Endpoint",
    "Backup": "BackupStatus",
    "Failovers": "FailoverReport",
    "Usage": "Usage",
    "Global status": "GlobalStatus",
}


@dataclass
class Field:
    """A stored property, with its declared type or else its initial value."""

    name: str
    declared: str
    comment: str


def structures(texts: list[str]) -> dict[str, list[Field]]:
    """Returns the public structures by their qualified names."""
    found: dict[str, list[Field]] = {}
    for text in texts:
        scopes: list[tuple[int, str]] = []  # The enclosing declarations, with the indentation of their members.
        for comment, spaces, line in re.findall(r"(?m)^((?: *///.*\n)*)( *)(\S.*)", text):
            scopes = [scope for scope in scopes if scope[0] <= len(spaces)]
            owner = ".".join(name for _, name in scopes)
            if match := re.match(r"((?:\w+ )*?(?:struct|enum|class|actor|extension)) ([\w.]+)", line):
                scopes.append((len(spaces) + 2, match[2]))
                if match[1] == "public struct":
                    found.setdefault(f"{owner}.{match[2]}".lstrip("."), [])
            elif owner in found and scopes[-1][0] == len(spaces):
                # A brace that no equals sign precedes begins a computed property.
                stored = r"(?:(?!static)[\w()]+ )*(?:var|let) `?(\w+)`?(?:: ([^={]+))?(?: ?=(.*))?"
                if match := re.fullmatch(stored, line):
                    prose = " ".join(comment.replace("///", "").split())
                    found[owner].append(Field(match[1], (match[2] or match[3]).strip(), prose))
    return found


def meaning(field: Field) -> str:
    """Adapts a comment to the JSON that the current release prints."""
    if not field.comment:
        sys.exit(f"the status field `{field.name}` has no documentation comment")
    text = re.sub(r"(; nil from (a )?release .*?|, or if [^.]* runs [\d.]+)(?=\.( |$))", "", field.comment)
    text = " ".join(sentence for sentence in re.split(r"(?<=\.) ", text) if not re.search(r"release \d", sentence))
    text = re.sub(r"(;|, or) nil\b", ". It is omitted", text.replace("; otherwise nil", ""))
    # The page says once that empty and unknown values are omitted.
    text = re.sub(r" It is omitted if (none|nothing|there (is|are) none|(it|that) is unknown)\.", "", text)
    return re.sub(r"\bnil\b", "omitted", text)


def field_rows(name: str, known: dict[str, list[Field]], described: dict[str, str], prefix: str) -> Iterator[list[str]]:
    """Yields the fields of a type. `described` says where the types are described that need no further rows."""
    if name not in known:
        sys.exit(f"the type {name} does not exist; correct SECTIONS")
    scope = name.split(".")
    for field in known[name]:
        words, path = re.findall(r"[\w.]+", field.declared), prefix + field.name
        candidates = (".".join([*scope[:depth], word]) for word in words for depth in range(len(scope), -1, -1))
        inner = next((candidate for candidate in candidates if candidate in known), "")
        yield [f"`{path}`", meaning(field) + described.get(inner, "")]
        if inner and inner not in described:
            described[inner] = f" It has the same fields as `{path}`."
            element = "" if not field.declared.startswith("[") else ".NAME" if ":" in field.declared else "[]"
            yield from field_rows(inner, known, described, f"{path}{element}.")


def main() -> None:
    paths = [path for folder in ("Modules", "Plugins") for path in sorted((ROOT / folder).rglob("*.swift"))]
    testing = ROOT / "Modules/Testing"
    known = structures([path.read_text(encoding="utf-8") for path in paths if testing not in path.parents])
    links = {name: f" See [{title}](#{title.lower().replace(' ', '-')})." for title, name in SECTIONS.items()}
    sections = [INTRODUCTION]
    for title, name in SECTIONS.items():
        rows = list(field_rows(name, known, dict(links), ""))
        if not rows or not all(text for _, text in rows):
            sys.exit(f"the type {name} has no fields, or the comment of one describes only an earlier release")
        table = "".join(f"| {field} | {text} |\n" for field, text in rows)
        sections.append(f"## {title}\n\n| Field | Meaning |\n|---|---|\n{table}")
    sys.stdout.buffer.write("\n".join(sections).encode())


if __name__ == "__main__":
    main()
