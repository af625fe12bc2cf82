#!/usr/bin/env python3
"""Checks that the status fields and the event names on the reference page are those in the Swift sources.

It needs no build. It relies on the layout that `swift format` gives the sources, and on the forms in EVENT_CALLS.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "Documentation/Reference/StatusEventsMetrics.md"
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
# Code spans in descriptions that look like fields, but are values or other names.
OTHER_WORDS = {
    "Status": {"sslrootcert"},
    "Instances": {"writer", "reader", "available", "failed", "changing", "paused", "leaving"},
    "Storage nodes": {"n0"},
    "Fleet": {"survived", "notSurvived", "unknown", "storage", "host", "controller", "etcd"},
    "Availability": {"borealis"},
    "Processes": {"node", "host", "application", "controller"},
    "Endpoints": {"cluster", "reader"},
    "Failovers": {"planned", "writerEnded", "writerUnresponsive", "zoneLost"},
}
# The calls that take the name of an event first, and a message or a level after it. An HTTP POST has JSON there.
EVENT_CALLS = re.compile(
    r"(?:\b(?:post|announce|onEvent|ClusterEvent)\??\(|\b(?:BackupNotice|StorageAlert)\(\s*name:|\.event\([\w.]+,)"
    r'\s*(?:[^\n,"]+ \? "(\w+)" : )?"([a-z]\w*)",(?!\s*#?"\{)'
)

# The stored properties of each structure, with their declared types.
Structures = dict[str, dict[str, str]]


def sources() -> list[str]:
    """Returns the product's Swift files without their comment lines."""
    paths = [path for folder in ("Modules", "Plugins") for path in sorted((ROOT / folder).rglob("*.swift"))]
    testing = ROOT / "Modules/Testing"
    texts = (path.read_text(encoding="utf-8") for path in paths if testing not in path.parents)
    return [re.sub(r"(?m)^ *//.*\n", "", text) for text in texts]


def structures(texts: list[str]) -> Structures:
    """Returns the public structures by their qualified names."""
    found: Structures = {}
    for text in texts:
        scopes: list[tuple[int, str]] = []  # The enclosing declarations, with the indentation of their members.
        for spaces, line in re.findall(r"(?m)^( *)(\S.*)", text):
            scopes = [scope for scope in scopes if scope[0] <= len(spaces)]
            owner = ".".join(name for _, name in scopes)
            if match := re.match(r"((?:\w+ )*?(?:struct|enum|class|actor|extension)) ([\w.]+)", line):
                scopes.append((len(spaces) + 2, match[2]))
                if match[1] == "public struct":
                    found.setdefault(f"{owner}.{match[2]}".lstrip("."), {})
            elif owner in found and scopes[-1][0] == len(spaces):
                # A brace that no equals sign precedes begins a computed property.
                stored = r"(?:(?!static)[\w()]+ )*(?:var|let) `?(\w+)`?(?:: ([^={]+))?(?: ?=.*)?"
                if match := re.fullmatch(stored, line):
                    found[owner][match[1]] = match[2] or ""
    return found


def fields(name: str, known: Structures) -> set[str]:
    """Returns the fields of a type and of the types in it that have no section of their own."""
    names, scope = set(known[name]), name.split(".")
    for declared in known[name].values():
        for word in re.findall(r"[\w.]+", declared):
            candidates = (".".join([*scope[:depth], word]) for depth in range(len(scope), -1, -1))
            inner = next((candidate for candidate in candidates if candidate in known), None)
            if inner and inner not in SECTIONS.values():
                names |= fields(inner, known)
    return names


def events(texts: list[str]) -> set[str]:
    """Returns the names of the cases of `ClusterEvent.Kind`, and those of the events that are posted by name."""
    code = "\n".join(texts)
    switch = re.search(r"(?s)var name: ClusterEvent\.Name \{.*?\}", code)
    names = set(re.findall(r'"(\w+)"', switch[0])) if switch else set()
    return names | {name for call in EVENT_CALLS.findall(code) for name in call if name}


def words(text: str) -> set[str]:
    """Returns the names in code spans such as `epoch`, `hosts[].name` and `.machine`."""
    spans = [span for span in re.findall(r"`([^`]+)`", text) if re.fullmatch(r"\.?[a-z][\w.\[\]]*", span)]
    return {word for span in spans for word in re.findall(r"\w+", span)}


def first_column(section: str) -> set[str]:
    return words(" ".join(re.findall(r"(?m)^\|([^|]*)\|", section)))


def problems(page: str, texts: list[str]) -> list[str]:
    sections = dict(re.findall(r"(?ms)^#+ ([^\n]+)\n(.*?)(?=^#|\Z)", page))
    known, found = structures(texts), []
    for heading, name in SECTIONS.items():
        if heading not in sections or name not in known:
            found.append(f"the section '{heading}' or its type {name} does not exist; correct SECTIONS")
            continue
        # The table of the states of a Region has no fields.
        section, actual = sections[heading].split("\n| State |")[0], fields(name, known)
        # A section may name the field of the status that it describes.
        holders = {field for field, declared in known["ClusterStatus"].items() if name.split(".")[-1] in declared}
        mentioned = words(section)
        listed = first_column(section) | (mentioned - holders - OTHER_WORDS.get(heading, set()))
        found += [f"'{heading}' lacks the field `{field}` of {name}" for field in sorted(actual - mentioned)]
        found += [f"'{heading}' names `{field}`, which is not a field of {name}" for field in sorted(listed - actual)]
    listed, actual = first_column(sections.get("Events", "")), events(texts)
    found += [f"'Events' lacks the event `{name}`" for name in sorted(actual - listed)]
    found += [f"'Events' lists `{name}`, which no call in EVENT_CALLS posts" for name in sorted(listed - actual)]
    return found


def main() -> int:
    found = problems(PAGE.read_text(encoding="utf-8"), sources())
    for problem in found:
        print(f"{PAGE.relative_to(ROOT)}: {problem}")
    if not found:
        print("The status fields and the event names agree with the sources")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
