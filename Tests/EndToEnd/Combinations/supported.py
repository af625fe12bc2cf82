"""One sequence for each layout and engine, with a step for every feature that `Feature.check` calls supported there."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
ENGINES = {"postgresql": "PostgreSQL", "sqlite": "SQLite", "mysql": "MySQL", "mariadb": "MariaDB"}
LAYOUTS = {"single": "One machine", "nodes": "Remote storage", "hosts": "Multi-host", "regions": "Global"}
LAYOUTS |= {"api": "One machine", "service": "Service"}
# The steps of each feature for the command line and for the API, in an order in which none prevents a later one.
STEPS = {
    "read replicas": ("add-reader:0", "add-instance:0 delete-instance:2"),
    "planned failovers": ("failover:1", "failover:1"),
    "reboots of an instance": ("reboot:0", "reboot:0"),
    "custom endpoints": ("custom-endpoint:0", "custom-endpoint:0"),
    "serverless capacity": ("modify-instance:7", ""),
    "reader auto scaling": ("scale-readers:0", "scale-readers:0"),
    "storage tiers and cost estimates": ("set-settings:0", "modify-cluster:1"),
    "changes of settings while it runs": ("set-settings:1", "tagged-setting:0 console-setting:0"),
    "Performance Insights and the console": ("insights:0", "insights:0"),
    "audit of statements": ("audit-statements:0", "console-audit:0"),
    "parameters": ("set-parameter:1", "set-parameter:1"),
    "patches": ("patch:0", "patch:0"),
    "snapshots": ("snapshot:1", "snapshot:1"),
    "queries of the past": ("query-the-past:0 export:1", "run-on-the-past:0 export:0"),
    "backtracking": ("backtrack:0", "backtrack:0"),
    "restores with the original's settings": ("restore:1", "restore-snapshot:1"),
    "clones": ("clone:1", "restore-or-clone:2"),
    "encryption and key rotation": ("rotate-key:0", "rotate-key:5 withdraw-key:1"),
    "allow-lists": ("allow-list:1", "security-group:0"),
    "IAM authentication": ("edit-credentials:0", ""),
    "pauses at 0 ACU": ("pause:0", "pause:0"),
    "passwords and server certificates": ("rotate-password:0 rotate-authority:0", "rotate-password:0"),
    "connection proxy": ("proxy:0", "proxy:0"),
    "blue/green deployments": ("create-standby:0 switch-to-standby:1 finish-deployment:0", "blue-green:1"),
    "global databases": ("", "add-secondary:1 switch-regions:0 remove-secondary:0"),
    "switchovers": ("switch-regions:0", ""),
    "recovery point objective": ("lose-primary-region:1", ""),
}
# The setup 15 turns these on, the setup 19 has two major versions, and the setup 128 has the example's plugins.
IN_SETUP = {"choice of endpoint resolver", "choice of health checks", "choice of replication policy", "audit trail"}
IN_SETUP |= {"clients on other machines", "several writers", "Parallel Query", "models", "major upgrades"}
IN_SETUP |= {"your own plugins"}
WITH_PLUGINS = ("failover:1 snapshot:1 restore:1 kill:0", "failover:1 snapshot:1 restore-snapshot:1 kill:0")
# Ceph keeps one copy, which is the variant 256 without the option 2.
IN_CEPH = 256 - 2


def features() -> set[str]:
    source = (ROOT / "Modules/ControlPlane/Cluster/Feature.swift").read_text()
    return set(re.findall(r'^  case \w+ = "(?:an? )?(.+)"$', source, re.MULTILINE))


def is_supported(feature: str, deployment: str, engine: str, has_api: bool) -> bool:
    """Reads the manual's table of exceptions, which is generated from `Feature.check`."""
    table = (ROOT / "Documentation/Concepts/ChoosingADeployment.md").read_text().split("<!-- generated -->")[1]
    rows = [line.strip("| ").split(" | ") for line in table.splitlines()]
    cells = next((row[1:] for row in rows if row[0].lower() == feature.lower()), ["All"] * 3)
    names = (ENGINES[engine], deployment, "API" if has_api else "Command line")
    listed = [name in cell.removeprefix("All but ").split(", ") for name, cell in zip(names, cells, strict=True)]
    return all(is_listed != cell.startswith("All") for is_listed, cell in zip(listed, cells, strict=True))


def sequences() -> list[str]:
    found = []
    for layout, deployment in [*LAYOUTS.items(), ("single", "Ceph"), ("api", "Ceph")]:
        has_api, options = layout in ("api", "service"), IN_CEPH * (deployment == "Ceph")
        for engine in [engine for engine in ENGINES if engine != "sqlite" or not has_api]:
            steps = [both[has_api] for name, both in STEPS.items() if is_supported(name, deployment, engine, has_api)]
            found.append(" ".join([f"{layout}/{engine}/{15 + options}", *filter(None, steps)]))
            if is_supported("major upgrades", deployment, engine, has_api):
                found.append(f"{layout}/{engine}/{19 + options} upgrade:1")
            # A volume is either in Ceph or in a custom backend.
            found += [f"{layout}/{engine}/128 {WITH_PLUGINS[has_api]}"] * (deployment != "Ceph")
    return found
