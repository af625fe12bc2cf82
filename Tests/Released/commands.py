#!/usr/bin/env python3
"""Checks that a build accepts every command and option in the help texts of the released versions.

commands.py BINARY           compares the build with every help-*.jsonl beside this script.
commands.py --record BINARY  prints the help texts of a build, one command on each line, for a new release.

The program borealis-lab must be beside BINARY. The check fails if a command, an option, one of its names or one of its
listed values is gone, if a default has changed, or if a command needs an argument that it did not need before. The
wording may change, and deprecated commands and options may be hidden.
"""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
# The defaults of these options can depend on the machine: its temporary folder, and its number of CPUs.
COMPUTED_DEFAULTS = {"--directory", "--threads"}


def describe(program: Path) -> Json:
    dump = subprocess.run([program, "--experimental-dump-help"], check=True, stdout=subprocess.PIPE)
    return json.loads(dump.stdout)["command"]


def walk(command: Json, path: str) -> Iterator[tuple[str, Json]]:
    yield path, {key: value for key, value in command.items() if key not in ("subcommands", "superCommands")}
    for subcommand in command.get("subcommands", []):
        for name in [subcommand["commandName"], *subcommand.get("aliases", [])]:
            yield from walk(subcommand, f"{path} {name}")


def commands(binary: Path) -> dict[str, Json]:
    """All commands by their paths, with those of borealis-lab in place of their placeholders."""
    laboratory = dict(walk(describe(binary.with_name("borealis-lab")), "borealis"))
    found = dict(walk(describe(binary), "borealis"))
    forwarded = {path for path in found if path not in ("borealis", "borealis help")}
    return found | {path: one for path, one in laboratory.items() if " ".join(path.split()[:2]) in forwarded}


def arguments(command: Json) -> dict[str, Json]:
    """The arguments of a command by each of their names, or by their positions."""
    listed = command.get("arguments", [])
    positional = [one for one in listed if one["kind"] == "positional"]
    found = {f"argument {number}": one for number, one in enumerate(positional, 1)}
    for one in listed:
        found |= {("--" if name["kind"] == "long" else "-") + name["name"]: one for name in one.get("names", [])}
    return found


def differences(released: Json, current: Json) -> Iterator[str]:
    if released.get("defaultSubcommand") not in (None, current.get("defaultSubcommand")):
        yield "the default subcommand has changed"
    before, now = arguments(released), arguments(current)
    for name, old in before.items():
        if not (new := now.get(name)):
            yield f"{name} was removed"
            continue
        if new["kind"] != old["kind"]:
            yield f"{name} has changed from {old['kind']} to {new['kind']}"
        if old["isOptional"] and not new["isOptional"]:
            yield f"{name} has become required"
        if old["isRepeating"] and not new["isRepeating"]:
            yield f"{name} can no longer be repeated"
        if new.get("allValues") and (lost := set(old.get("allValues", [])) - set(new["allValues"])):
            yield f"{name} no longer accepts {', '.join(sorted(lost))}"
        if old.get("defaultValue") not in (None, new.get("defaultValue")) and name not in COMPUTED_DEFAULTS:
            yield f"the default of {name} has changed from {old['defaultValue']} to {new.get('defaultValue')}"
    known = [now[name] for name in before if name in now]
    yield from (
        f"the new {name} is required" for name, one in now.items() if one not in known and not one["isOptional"]
    )


def main(words: list[str]) -> int:
    is_recording = words[:1] == ["--record"]
    if len(words) != 1 + is_recording:
        sys.exit(__doc__)
    current = commands(Path(words[-1]).resolve())
    if is_recording:
        print(*(json.dumps([path, command], sort_keys=True) for path, command in sorted(current.items())), sep="\n")
        return 0
    lists = sorted(Path(__file__).parent.glob("help-*.jsonl"))
    releases = {one.name: dict(map(json.loads, one.read_text().splitlines())) for one in lists}
    if not releases or not all(releases.values()):
        sys.exit("the released help texts are missing or empty")
    failed = False
    for name, released in releases.items():
        problems = [f"{path}: the command was removed" for path in released if path not in current]
        for path in sorted(released.keys() & current.keys()):
            problems += [f"{path}: {text}" for text in differences(released[path], current[path])]
        print(*problems, f"{name}: {len(released)} released commands, {len(problems)} incompatible changes", sep="\n")
        failed = failed or bool(problems)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
