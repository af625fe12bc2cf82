#!/usr/bin/env python3
"""Generates the man pages and the command line reference from the help texts of borealis.

    manual.py BINARY FOLDER             writes one man page per command into FOLDER
    manual.py BINARY --reference FILE   writes the command line reference as Markdown

BINARY is the borealis program.
"""

import argparse
import gzip
import itertools
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Command = dict[str, Any]
Argument = dict[str, Any]
# The path of the command under which an option is described, by the option's spelling and explanation.
Homes = dict[tuple[str, str], tuple[str, ...]]

# Every command has these options, so the pages describe them only once.
COMMON_OPTIONS = {"help", "version"}
INTRODUCTION = """\
# Command line reference

This page describes every command of the `borealis` program. `borealis COMMAND --help` prints the same information, and
the Debian package installs it as man pages, such as `man borealis-up`. `borealis --version` prints the version.
An option that several commands share is described under the first of them, and the others link to that command.

`make docs` generates this page from the help texts.
"""


def output(program: Path, *arguments: str) -> str:
    """Returns the standard output of a program."""
    if not program.is_file():
        sys.exit(f"{program} does not exist; build it with 'swift build --product {program.name}'")
    return subprocess.run([program, *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def describe(program: Path) -> Command:
    """Returns the command tree of one program."""
    return json.loads(output(program, "--experimental-dump-help"))["command"]


def subcommands(command: Command) -> list[Command]:
    """Returns the documented subcommands of a command."""
    return [c for c in command.get("subcommands") or [] if c.get("shouldDisplay", True) and c["commandName"] != "help"]


def walk(command: Command, parents: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Command]]:
    """Yields a command and all commands below it, each with its path."""
    path = (*parents, command["commandName"])
    yield path, command
    for subcommand in subcommands(command):
        yield from walk(subcommand, path)


def name(argument: Argument) -> str:
    """Returns the name of an option without its dashes, or an empty string for a positional argument."""
    return argument.get("preferredName", {}).get("name", "")


def arguments(command: Command) -> list[Argument]:
    """Returns the documented arguments of a command."""
    return [a for a in command.get("arguments") or [] if a.get("shouldDisplay", True) and name(a) not in COMMON_OPTIONS]


def sections(command: Command) -> dict[str, list[Argument]]:
    """Groups the arguments under their titles, in the order of --help."""
    titled: dict[str, list[Argument]] = {}
    for argument in arguments(command):
        default = "Arguments" if argument["kind"] == "positional" else "Options"
        titled.setdefault(argument.get("sectionTitle") or default, []).append(argument)
    return dict(sorted(titled.items(), key=lambda section: (section[0] != "Arguments", section[0] == "Options")))


def spelling(argument: Argument) -> str:
    """Returns an argument as the user writes it, including its value."""
    value = f"<{argument.get('valueName', 'value')}>"
    if argument["kind"] == "positional":
        return value + (" ..." if argument["isRepeating"] else "")
    names = ", ".join(("--" if n["kind"] == "long" else "-") + n["name"] for n in argument["names"])
    return names if argument["kind"] == "flag" else f"{names} {value}"


def synopsis(command: Command) -> str:
    """Returns what follows the name of a command: its required options and its positional arguments."""
    if subcommands(command):
        return "<command>"
    options = [a for a in arguments(command) if a["kind"] != "positional"]
    words = ["[options]"] if any(a["isOptional"] for a in options) else []
    words += [spelling(a) for a in options if not a["isOptional"]]
    words += [f"[{spelling(a)}]" if a["isOptional"] else spelling(a) for a in sections(command).get("Arguments", [])]
    return " ".join(words)


def explanation(argument: Argument) -> str:
    """Returns the description of an argument, with its valid values and its default."""
    sentences = [argument.get("abstract"), argument.get("discussion")]
    if values := argument.get("allValues"):
        sentences.append(f"Values: {', '.join(values)}.")
    default = argument.get("defaultValue")
    if default and argument["kind"] != "flag":
        sentences.append(f"Default: {default}.")
    return " ".join(" ".join(filter(None, sentences)).split())


def blocks(command: Command) -> Iterator[tuple[bool, str]]:
    """Splits the discussion of a command into paragraphs and preformatted blocks, which are indented."""
    for paragraph in (command.get("discussion") or "").split("\n\n"):
        for is_code, group in itertools.groupby(paragraph.splitlines(), lambda line: line.startswith("  ")):
            lines = list(group)
            yield is_code, "\n".join(line[2:] for line in lines) if is_code else " ".join(lines)
    if (default := command.get("defaultSubcommand")) in [c["commandName"] for c in subcommands(command)]:
        yield False, f"The default subcommand is `{default}`."


def troff(text: str) -> str:
    """Escapes a text so that troff neither interprets it nor replaces its quotes and dashes."""
    for character, escape in [("\\", "\\e"), ("-", "\\-"), ("'", "\\(aq"), ("`", "\\(ga")]:
        text = text.replace(character, escape)
    return re.sub(r"(?m)^\.", r"\\&.", text)


def man_page(path: tuple[str, ...], command: Command) -> str:
    """Returns the man page of one command."""
    title = "-".join(path)
    lines = [f'.TH "{title.upper()}" 1', ".SH NAME", f"{troff(title)} \\- {troff(command.get('abstract') or '')}"]
    lines += [".SH SYNOPSIS", f".B {troff(' '.join(path))}", troff(synopsis(command))]
    if description := list(blocks(command)):
        lines.append(".SH DESCRIPTION")
        for is_code, text in description:
            lines += [".IP", ".nf", troff(text), ".fi"] if is_code else [".PP", troff(text)]
    for heading, group in sections(command).items():
        lines.append(f".SH {heading.upper()}")
        for argument in group:
            lines += [".TP", f".B {troff(spelling(argument))}", troff(explanation(argument))]
    if subcommands(command):
        lines.append(".SH COMMANDS")
        for other in subcommands(command):
            lines += [".TP", f".BR {troff(title + '-' + other['commandName'])} (1)", troff(other.get("abstract") or "")]
    return "\n".join(lines) + "\n"


def markdown(text: str) -> str:
    """Sets option names in a text as code, and escapes everything else that Markdown would interpret."""
    parts = re.split(r"(`[^`]*`)", text)
    for i in range(0, len(parts), 2):
        parts[i] = re.sub(r"(?<![\w-])--[a-z][a-z-]*", r"`\g<0>`", re.sub(r"[<*|\[]", r"\\\g<0>", parts[i]))
    return "".join(parts)


def option_homes(commands: dict[tuple[str, ...], Command]) -> Homes:
    """Assigns each option to the first command that has it with the same help."""
    homes: Homes = {}
    for path, command in commands.items():
        for argument in arguments(command):
            if argument["kind"] != "positional":
                homes.setdefault((spelling(argument), explanation(argument)), path)
    return homes


def argument_rows(path: tuple[str, ...], group: list[Argument], homes: Homes) -> list[str]:
    """Returns a table row for each argument that is described here, and one for each command that describes others."""
    rows: list[str] = []
    shared: dict[tuple[str, ...], list[str]] = {}
    for argument in group:
        written, text = spelling(argument), explanation(argument)
        if (home := homes.get((written, text), path)) == path:
            rows.append(f"| `{written}` | {markdown(text)} |")
        else:
            shared.setdefault(home, []).append(f"`{written}`")
    for home, options in shared.items():
        rows.append(f"| {', '.join(options)} | See [`{' '.join(home[1:] or home)}`](#{'-'.join(home)}). |")
    return rows


def reference_section(path: tuple[str, ...], command: Command, homes: Homes) -> str:
    """Returns the section of the reference for one command."""
    title = " ".join(path)
    parts = [f"{'#' * max(2, len(path))} {title}", markdown(command.get("abstract") or "")]
    parts.append(f"```text\n{f'{title} {synopsis(command)}'.strip()}\n```")
    parts += [f"```text\n{text}\n```" if is_code else markdown(text) for is_code, text in blocks(command)]
    for heading, group in sections(command).items():
        rows = argument_rows(path, group, homes)
        parts.append("\n".join([f"| {heading} | Description |", "| --- | --- |", *rows]))
    if subcommands(command):
        rows = [
            f"| [`{c['commandName']}`](#{'-'.join((*path, c['commandName']))}) | {markdown(c.get('abstract') or '')} |"
            for c in subcommands(command)
        ]
        parts.append("\n".join(["| Command | Description |", "| --- | --- |", *rows]))
    return "\n\n".join(parts) + "\n"


def reference(binary: Path) -> str:
    """Returns the command line reference."""
    commands = dict(walk(describe(binary)))
    # This is the only option that depends on the traits of the build.
    if "forwarding" not in map(name, arguments(commands["borealis", "up"])):
        sys.exit(f"cannot generate the reference: {binary} was built without the trait Router; use 'make tool'")
    homes = option_homes(commands)
    return "\n".join([INTRODUCTION, *(reference_section(path, command, homes) for path, command in commands.items())])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("folder", type=Path, nargs="?")
    mode.add_argument("--reference", type=Path, metavar="FILE")
    options = parser.parse_args()
    binary = options.binary.resolve()
    if options.folder:
        for path, command in walk(describe(binary)):
            compressed = gzip.compress(man_page(path, command).encode(), mtime=0)
            (options.folder / f"{'-'.join(path)}.1.gz").write_bytes(compressed)
        return
    options.reference.write_text(reference(binary), encoding="utf-8")


if __name__ == "__main__":
    main()
