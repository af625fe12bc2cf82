#!/usr/bin/env python3
"""Generates the manual's tables of status fields, metrics and API operations, and checks its list of events.

It fails if a page is stale, and --update rewrites the tables. It reads the Swift sources and needs no build, so it
relies on the layout that `swift format` gives them. A status field is described by its documentation comment, and a
Prometheus metric by its help text. The sources have no notes on operations and no descriptions of the metrics for
swift-metrics, so the last column of those tables is written in the page and survives an update.
"""

import argparse
import difflib
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / "Documentation/Reference"
MARK = "<!-- generated -->\n"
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
# The row of the operations in each file NAMEOperations.swift of RDS, and the row of each other service.
RDS_SUBJECTS = {
    "Cluster": "Clusters",
    "Instance": "Instances",
    "Endpoint": "Endpoints",
    "Proxy": "Proxies",
    "ProxyTarget": "Proxy targets",
    "Snapshot": "Snapshots",
    "Restore": "Restores, clones and backtrack",
    "BlueGreen": "Blue/green deployments",
    "ParameterGroup": "Parameter groups",
    "Global": "Global clusters",
    "Event": "Events and log files",
    "Tag": "Tags",
    "Engine": "Engines",
    "SecurityGroup": "Security groups",
    "SubnetGroup": "Subnet groups",
    "Certificate": "Certificates",
}
SERVICES = {
    "cloudWatch": "CloudWatch",
    "insights": "Performance Insights",
    "logs": "CloudWatch Logs",
    "ec2": "EC2",
    "iam": "IAM",
    "kms": "KMS",
    "autoScaling": "Application Auto Scaling",
    "dataAPI": "RDS Data API",
    "secretsManager": "Secrets Manager",
    "sts": "STS",
}
# The calls that take the name of an event first, and a message or a level after it. An HTTP POST has JSON there.
EVENT_CALLS = re.compile(
    r"(?:\b(?:post|announce|onEvent|ClusterEvent)\??\(|\b(?:BackupNotice|StorageAlert)\(\s*name:|\.event\([\w.]+,)"
    r'\s*(?:[^\n,"]+ \? "(\w+)" : )?"([a-z]\w*)",(?!\s*#?"\{)'
)


class Failure(Exception):
    """A table cannot be generated."""


@dataclass
class Field:
    """A stored property, with its declared type or else its initial value."""

    name: str
    declared: str
    comment: str


@dataclass
class Table:
    """A generated table. A row that lacks the last cell takes it from the page."""

    columns: list[str]
    rows: list[list[str]]


def sources() -> dict[Path, str]:
    paths = [path for folder in ("Modules", "Plugins") for path in sorted((ROOT / folder).rglob("*.swift"))]
    return {path: path.read_text(encoding="utf-8") for path in paths if ROOT / "Modules/Testing" not in path.parents}


# Status fields.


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
        raise Failure(f"the status field `{field.name}` has no documentation comment")
    text = re.sub(r"(; nil from (a )?release .*?|, or if [^.]* runs [\d.]+)(?=\.( |$))", "", field.comment)
    text = " ".join(sentence for sentence in re.split(r"(?<=\.) ", text) if not re.search(r"release \d", sentence))
    text = re.sub(r"(;|, or) nil\b", ". It is omitted", text.replace("; otherwise nil", ""))
    # The page says once that empty and unknown values are omitted.
    text = re.sub(r" It is omitted if (none|nothing|there (is|are) none|(it|that) is unknown)\.", "", text)
    return re.sub(r"\bnil\b", "omitted", text)


def field_rows(name: str, known: dict[str, list[Field]], described: dict[str, str], prefix: str) -> Iterator[list[str]]:
    """Yields the fields of a type. `described` says where the types are described that need no further rows."""
    if name not in known:
        raise Failure(f"the type {name} does not exist; correct SECTIONS")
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


def status_tables(texts: list[str]) -> dict[str, Table]:
    known = structures(texts)
    links = {name: f" See [{title}](#{title.lower().replace(' ', '-')})." for title, name in SECTIONS.items()}
    return {
        title: Table(["Field", "Meaning"], list(field_rows(name, known, dict(links), "")))
        for title, name in SECTIONS.items()
    }


# Metrics.


def metric_table(text: str, columns: list[str], rows: list[list[str]]) -> Table:
    """Fails if the source names a metric in a form that has produced no row."""
    cells = {cell.strip("`") for row in rows for cell in row}
    if missed := set(re.findall(r'"(borealis_\w+)"', text)) - cells:
        raise Failure(f"the declarations of {sorted(missed)} have an unknown form")
    return Table(columns, rows)


def recorded_metrics(text: str) -> Table:
    units = dict(re.findall(r'case (\w+) = "(.+)"', text))
    exported = dict(re.findall(r'case \.(\w+):\s+\("(borealis_\w+)"', text))
    rows = [
        [f"`{name}`", units[unit], f"`{exported[case]}`", scope, summary]
        for case, name, unit, scope, summary in re.findall(r'case \.(\w+):\s+\("(\w+)", \.(\w+), \.(\w+), "(.+)"', text)
    ]
    return metric_table(text, ["CloudWatch", "Unit", "Prometheus", "Scope", "Meaning"], rows)


def prometheus_metrics(text: str) -> Table:
    families = re.findall(r'name: "(\w+)",(?:\s+kind: \.(\w+),)?\s+help: "(.+)"', text)
    rows = [[f"`{name}`", (kind or "gauge").title(), summary] for name, kind, summary in families]
    return metric_table(text, ["Name", "Type", "Meaning"], rows)


def library_metrics(text: str) -> Table:
    kinds, rows = {"set": "Gauge", "count": "Counter", "add": "Counter", "time": "Timer"}, []
    for call in re.finditer(rf'\b({"|".join(kinds)})\((key\(|Key\(label: )"(\w+)"', text):
        # The nearest local function `key` adds its dimension.
        dimensions = re.findall(r'dimension: "(\w+)"', text[: call.start()])
        rows.append([f"`{call[3]}`", kinds[call[1]], f"`{dimensions[-1]}`" if call[2] == "key(" else "None"])
    return metric_table(text, ["Metric", "Type", "Dimension", "Meaning"], sorted(rows))


# API operations.


def spelled_out(text: str, kind: str) -> str:
    """Evaluates the names that `ParameterGroupHandlers` composes for one kind of group."""
    text = text.replace(".rds, defaults,", f'.rds, "DescribeEngineDefault{kind}Parameters",')
    return text.replace(r"\(noun)", f"DB{kind}ParameterGroup").replace(r"\(prefix)", f"DB{kind}")


def operation_tables(files: dict[Path, str]) -> dict[str, Table]:
    files = {path: text for path, text in files.items() if ROOT / "Modules/Server/API" in path.parents}
    helpers = re.findall(r"func (\w+)\([^{]*?-> AWSOperation\s+\{", "".join(files.values()))
    call = re.compile(rf'\b(?:AWSOperation\(\s*\.(\w+),|(?:{"|".join(helpers)})\()\s*"([A-Z][^"]*)"')
    found: dict[str, list[str]] = {key: [] for key in RDS_SUBJECTS | SERVICES}
    for path, text in files.items():
        for named, name in dict.fromkeys(call.findall(spelled_out(text, "Cluster") + spelled_out(text, ""))):
            # A helper makes operations of the same service as the rest of its file.
            service = named or "/".join(set(re.findall(r"AWSOperation\(\s*\.(\w+)", text)))
            key = path.stem.removesuffix("Operations") if service == "rds" else service
            if key not in found or not name.isalnum():
                raise Failure(f"{name} in {path.name} has no row; extend RDS_SUBJECTS, SERVICES or spelled_out")
            found[key].append(f"`{name}`")
    return {
        heading: Table([column, "Operations", "Notes"], [[title, ", ".join(found[key])] for key, title in rows.items()])
        for heading, column, rows in [("RDS", "Subject", RDS_SUBJECTS), ("Other services", "Service", SERVICES)]
    }


# Pages.


def section(page: str, heading: str) -> str:
    if match := re.search(rf"(?ms)^#+ {heading}\n.*?(?=^#|\Z)", page):
        return match[0]
    raise Failure(f"the section '{heading}' does not exist")


def with_table(page: str, heading: str, table: Table) -> str:
    parts = section(page, heading).split(MARK)
    if len(parts) != 3 or not table.rows:
        raise Failure(f"the section '{heading}' needs two lines {MARK.strip()}, and rows in the sources")
    written = dict(re.findall(r"(?m)^\| ([^|]+) \|.* \| ([^|]+) \|$", parts[1]))
    rows = [[*row, written.get(row[0], "")][: len(table.columns)] for row in table.rows]
    lines = [f"| {' | '.join(row)} |\n" for row in [table.columns, *rows]]
    lines.insert(1, "|---" * len(table.columns) + "|\n")
    return page.replace(MARK.join(parts), MARK.join([parts[0], f"\n{''.join(lines)}\n", parts[2]]))


def event_problems(page: str, texts: list[str]) -> list[str]:
    """Compares the page with the cases of `ClusterEvent.Kind`, and with the events that are posted by name."""
    code = re.sub(r"(?m)^ *//.*\n", "", "\n".join(texts))
    switch = re.search(r"(?s)var name: ClusterEvent\.Name \{.*?\}", code)
    actual = set(re.findall(r'"(\w+)"', switch[0])) if switch else set()
    actual |= {name for call in EVENT_CALLS.findall(code) for name in call if name}
    listed = set(re.findall(r"`(\w+)`", " ".join(re.findall(r"(?m)^\|([^|]*)\|", section(page, "Events")))))
    lacking = [f"'Events' lacks the event `{name}`" for name in sorted(actual - listed)]
    return lacking + [f"'Events' lists `{name}`, which EVENT_CALLS does not find" for name in sorted(listed - actual)]


def problems(update: bool) -> list[str]:
    files = sources()
    texts, named = list(files.values()), {path.stem: text for path, text in files.items()}
    pages = {
        "StatusEventsMetrics.md": status_tables(texts) | {"Metrics": library_metrics(named["MetricSeries"])},
        "Metrics.md": {
            "Recorded metrics": recorded_metrics(named["ClusterMetric"]),
            "Further metrics in Prometheus": prometheus_metrics(named["MetricsPage"]),
        },
        "AWSAPI.md": operation_tables(files),
    }
    found = event_problems((PAGES / "StatusEventsMetrics.md").read_text(encoding="utf-8"), texts)
    for name, tables in pages.items():
        old = new = (PAGES / name).read_text(encoding="utf-8")
        for heading, table in tables.items():
            new = with_table(new, heading, table)
        found += [f"{name} has an empty cell: {line}" for line in new.splitlines() if "|  |" in line]
        if update:
            (PAGES / name).write_text(new, encoding="utf-8")
        elif new != old:
            found += difflib.unified_diff(old.splitlines(), new.splitlines(), name, "the sources", n=0, lineterm="")
            found.append(f"{name} is stale; run Tests/Documentation/references.py --update")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--update", action="store_true", help="rewrite the generated tables")
    try:
        found = problems(parser.parse_args().update)
    except Failure as failure:
        found = [str(failure)]
    print("\n".join(found) or "The status fields, events, metrics and API operations agree with the sources")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
