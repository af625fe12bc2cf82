#!/usr/bin/env python3
"""Generates the manual's tables of metrics and API operations, and checks how events are posted.

It fails if a page is stale, and --update rewrites the tables. It reads the Swift sources and needs no build, so it
relies on the layout that `swift format` gives them. A Prometheus metric is described by its help text. The sources have
no notes on operations and no descriptions of the metrics for swift-metrics, so the last column of those tables is
written in the page and survives an update.

With --build, it also generates the references of `make docs` in a temporary directory, and checks them.
"""

import argparse
import difflib
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / "Documentation/Reference"
MARK = "<!-- generated -->\n"
# The command line reference has each command under only one name.
COMMAND_ALIASES = {"borealis controller"}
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
# A call of `Cluster.post` with a literal name, which is meant for plugins. An HTTP POST has JSON after its path.
POSTED_NAME = re.compile(r"""\bpost\(\s*(?:[^\n,"]+ \? "\w+" : )?"([a-z]\w*)",(?!\s*#?"\{)""")


class Failure(Exception):
    """A table cannot be generated."""


@dataclass
class Table:
    """A generated table. A row that lacks the last cell takes it from the page."""

    columns: list[str]
    rows: list[list[str]]


def sources() -> dict[Path, str]:
    paths = [path for folder in ("Modules", "Plugins") for path in sorted((ROOT / folder).rglob("*.swift"))]
    return {path: path.read_text(encoding="utf-8") for path in paths if ROOT / "Modules/Testing" not in path.parents}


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


def event_problems(texts: list[str]) -> list[str]:
    """Finds the events that bypass `EventType`, from which `GeneratedPages` generates their reference."""
    code = re.sub(r"(?m)^ *//.*\n", "", "\n".join(texts))
    return [f"`{name}` is posted as text; post a case of EventType instead" for name in POSTED_NAME.findall(code)]


def problems(update: bool) -> list[str]:
    files = sources()
    texts, named = list(files.values()), {path.stem: text for path, text in files.items()}
    pages = {
        "StatusEventsMetrics.md": {"Metrics": library_metrics(named["MetricSeries"])},
        "Metrics.md": {
            "Recorded metrics": recorded_metrics(named["ClusterMetric"]),
            "Further metrics in Prometheus": prometheus_metrics(
                "".join(
                    named[f"MetricsPage{part}"] for part in ("", "+Database", "+LocalCache", "+Backup", "+Machines")
                )
            ),
        },
        "AWSAPI.md": operation_tables(files),
    }
    found = event_problems(texts)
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


def generated_problems(build: Path) -> list[str]:
    """Checks the links of the generated references, and that they have every command that the manual names.

    Their text comes from messages and comments, whose terms the tidy tests check.
    """
    with tempfile.TemporaryDirectory(prefix="borealis-") as work:
        if subprocess.run([ROOT / "Documentation/Tools/references.sh", build, work], check=False).returncode != 0:
            raise Failure("the references cannot be generated")
        pages = {name: Path(work, name).read_text(encoding="utf-8") for name in ("CLI.md", "StatusFields.md")}
    found = []
    for name, text in pages.items():
        anchors = {"#" + title.lower().replace(" ", "-") for title in re.findall(r"(?m)^#+ (.*)", text)}
        links = set(re.findall(r"\]\(([^)\s]+)\)", text))
        found += [f"{name} links to {link}, which does not exist" for link in sorted(links - anchors)]
        history = re.findall(r"[Ii]ssue #?\d+|[Ss]eed \d{3,}", text)
        found += [f"{name} describes the project's history: '{words}'" for words in history]
    commands = set(re.findall(r"(?m)^#+ (borealis .*)", pages["CLI.md"]))
    groups = {command.rpartition(" ")[0] for command in commands}
    for path in sorted(PAGES.parent.rglob("*.md")):
        for first, second in re.findall(r"`(borealis [a-z][a-z-]*)( [a-z][a-z-]*)?", path.read_text(encoding="utf-8")):
            command = first + second if first in groups else first
            if command not in commands | COMMAND_ALIASES:
                found.append(f"{path.name} names `{command}`, which is not a command")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--update", action="store_true", help="rewrite the generated tables")
    parser.add_argument("--build", type=Path, help="the directory with `borealis`")
    options = parser.parse_args()
    try:
        found = problems(options.update) + (generated_problems(options.build) if options.build else [])
    except Failure as failure:
        found = [str(failure)]
    print("\n".join(found) or "The events, metrics and API operations agree with the sources")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
