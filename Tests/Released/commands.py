#!/usr/bin/env python3
"""commands.py BINARY: checks that the tool has every command and option that the manual of the last release shows.

One may be missing if the changelog has named it in backticks since that release, as in `borealis bench` or
`borealis restore --at`.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from release import VERSION, changelog_names, extract

Command = dict[str, Any]
# The program at the beginning of a shell command, and its arguments up to the end of that command.
CALL = re.compile(r"""(?:^|[(|;&])\s*(?:\$ |sudo |\w+=\S+ )*borealis((?: +(?:"[^"]*"|'[^']*'|[^\s"'|;&#)]+)+)+)""")
# The help texts omit this option of the argument parser.
BUILT_IN = "--generate-completion-script"


def calls(text: str) -> Iterator[list[str]]:
    """The arguments of each call of the tool in a shell script, without comments and quoted texts."""
    for line in text.replace("\\\n", " ").splitlines():
        for arguments in CALL.findall(re.sub(r"(?:^|\s)#.*", "", line)):
            # The words after `--` and `--exec` are not for the tool.
            own = re.split(r" -- |(?<= --exec) ", re.sub(r"""\"[^"]*"|'[^']*'""", "TEXT", arguments))[0]
            yield own.split()


def documented(path: Path) -> Iterator[list[str]]:
    """The calls in a script, or in the shell blocks and the inline code of a page."""
    text = path.read_text()
    if path.suffix == ".sh":
        yield from calls(text)
        return
    for block in re.findall(r"(?s)```(?:sh|bash|console)\n(.*?)```", text):
        yield from calls(block)
    for code in re.findall(r"`([^`]+)`", re.sub(r"(?s)```.*?```", "", text)):
        yield from calls(" ".join(code.split()))


def subcommand(command: Command, name: str | None) -> Command | None:
    children = command.get("subcommands", [])
    return next((one for one in children if name in [one["commandName"], *one.get("aliases", [])]), None)


def options(command: Command) -> set[str]:
    names = [name for one in command.get("arguments", []) for name in one.get("names", [])]
    own = {f"--{name['name']}" for name in names if name["kind"] == "long"}
    # A group passes options on to its default subcommand, which `borealis upgrade` selects by itself.
    default = subcommand(command, command.get("defaultSubcommand"))
    return own.union(*map(options, [default] if default else command.get("subcommands", [])))


def missing(tool: Command, words: list[str]) -> Iterator[str]:
    """The command of a call if the tool lacks it, and otherwise each option that this command lacks."""
    command, path = tool, "borealis"
    for word in words:
        # The manual writes a placeholder in capitals, and a directory as a path.
        if not command.get("subcommands") or not re.fullmatch(r"[a-z][a-z-]*", word):
            break
        path += f" {word}"
        if not (child := subcommand(command, word)):
            yield path
            return
        command = child
    if command is not tool or words[0].startswith("-"):
        shown = re.findall(r"(?<![\w-])--[a-z][a-z0-9-]*", " ".join(words))
        yield from (f"{path} {option}" for option in shown if option not in {*options(command), BUILT_IN})


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        sys.exit(__doc__)
    dump = subprocess.run([arguments[0], "--experimental-dump-help"], check=True, stdout=subprocess.PIPE)
    tool = json.loads(dump.stdout)["command"]
    with tempfile.TemporaryDirectory(prefix="released.") as name:
        folder = Path(name)
        extract(folder, "README.md", "Documentation", "Examples")
        files = sorted([*folder.rglob("*.md"), *folder.glob("Examples/*/*.sh")])
        shown = [(file.relative_to(folder), words) for file in files for words in documented(file)]
    if not shown:
        sys.exit(f"The manual of release {VERSION} shows no command.")
    listed = {one for name in changelog_names() for words in calls(name) for one in missing(tool, words)}
    broken = {one: file for file, words in shown for one in missing(tool, words) if one not in listed}
    for one, file in sorted(broken.items()):
        print(f"`{one}` from {file} no longer exists. Restore it, or name it in CHANGELOG.md with its upgrade step.")
    print(f"{len(shown)} calls in the manual of release {VERSION}, {len(broken)} unlisted breaks")
    return int(bool(broken))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
