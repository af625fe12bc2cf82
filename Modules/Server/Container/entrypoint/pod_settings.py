"""Carries out or refuses a change of the key, the backup or the network in the chart's values.

Helm's own checks see neither a rollback nor a change through Argo CD, so the pods decide too. The Secret of the keys
records the values that have worked. A pod that refuses a new value runs with the last of those, so that its zone stays
complete. It does not become ready, which halts the rollout.
"""

import contextlib
import json
import re
from dataclasses import dataclass, field
from pathlib import Path

from release import Conflict, Object, Release, decoded, encoded
from system import DIRECTORY, FAILURES, RUNTIME, Problem, run

# This entry of the Secret has the values of each setting, with the current one last.
HISTORY = "history.json"
CLAIM = Path("/backups")
CLAIM_DESTINATION = "/backups/rds"
OPTIONS = {"key": "--key", "backup": "--backup-to", "endpointNetwork": "--addresses"}


@dataclass
class Settings:
    values: dict[str, str]
    former_keys: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)

    def options(self) -> list[str]:
        chosen = [f"{OPTIONS[name]}={value}" for name, value in self.values.items()]
        return chosen + [f"--other-key={key}" for key in self.former_keys]


def adopt(release: Release, declared: Object) -> Settings:
    """Returns the settings with which this pod runs, and records those that are new."""
    path = f"secrets/{release.name}--keys"
    secret = release.request("GET", path)
    history: dict[str, list[str]] = json.loads(decoded(secret).get(HISTORY, "{}"))
    values = {name: declared[name] for name in OPTIONS} | {"key": declared["key"] or f"file:{RUNTIME}/storage.key"}
    settings = Settings(values)
    # A rebuild must not fall back to a former destination, whose catalog is outdated.
    exists = (DIRECTORY / "disk.json").exists() or release.others_serve()
    for name, value in values.copy().items():
        known = history.get(name, [])
        if known[-1:] == [value]:
            continue
        try:
            if name != "endpointNetwork":
                probe(name, value)
            elif known and exists:
                raise Problem("the clusters keep their addresses")
            changed = history | {name: [one for one in known if one != value] + [value]}
            metadata = {"resourceVersion": secret["metadata"]["resourceVersion"]}
            patch = {"metadata": metadata, "data": encoded({HISTORY: json.dumps(changed)})}
            secret, history = release.request("PATCH", path, patch), changed
        except Conflict:
            raise
        except FAILURES as error:
            if known and exists:
                values[name] = known[-1]
                settings.refusals.append(
                    f"{name} stays {known[-1]} instead of {value} ({error}); "
                    "revert the value, or remove the cause and delete this pod"
                )
            else:
                print(f"warning: cannot confirm {value} as the {name}: {error}")
    settings.former_keys = [key for key in history.get("key", []) if key != values["key"]]
    return settings


def block_unmounted_claim() -> None:
    """Puts a file in the place of a claim that is not mounted, so that no backup is written into the container."""
    if not CLAIM.is_dir():
        # Nothing can be written to a read-only container either.
        with contextlib.suppress(OSError):
            CLAIM.touch()


def probe(name: str, value: str) -> None:
    run("borealis", "serve", DIRECTORY, "--probe", f"{OPTIONS[name]}={value}")


def check(settings: Settings, machine_file: str) -> None:
    """Raises a problem if the other pods must not get this pod's values.

    Even an unchanged key or destination is tried, because the values may have lost its credentials.
    """
    if settings.refusals:
        raise Problem("; ".join(settings.refusals))
    try:
        entries = json.loads((DIRECTORY / "destinations.json").read_text())["entries"]
    except (FileNotFoundError, ValueError):
        # A leader of release 0.5.0 lists no destinations, so the claim counts if the installation had one.
        entries = [{"location": CLAIM_DESTINATION}] * (f'"backupTo":"{CLAIM_DESTINATION}"' in machine_file)
    for entry in (one for one in entries if one["location"] == CLAIM_DESTINATION):
        if not CLAIM.is_dir() or "mark" in entry and not (CLAIM / "rds/service/marks" / entry["mark"]).exists():
            raise Problem("the service has backups on a claim that this pod does not mount; set backup.claim to it")
    probe("key", settings.values["key"])
    for location in sorted({settings.values["backup"], *(entry["location"] for entry in entries)}):
        if location.startswith("s3"):
            probe("backup", location)


def check_key_names(used: list[str], options: list[str]) -> None:
    """Raises a problem if the value `options` lacks a named key that a cluster uses, without which no pod can lead."""
    given = re.findall(r" --key[ =]([A-Za-z0-9_-]+)=", " " + " ".join(options))
    for name in sorted(set(used) - {"default", *given}):
        raise Problem(f"a cluster uses the key named {name}; add --key={name}=KEY to options again")
