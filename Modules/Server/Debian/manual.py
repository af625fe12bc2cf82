#!/usr/bin/env python3
"""manual.py BINARY FOLDER: writes a manual page for each command of the tool, from what it says of itself."""

import gzip
import json
import pathlib
import subprocess
import sys


def escaped(text: str) -> str:
    """A text as troff takes it: no line begins a request, and no backslash an escape."""
    lines = text.replace("\\", "\\e").replace("-", "\\-").split("\n")
    return "\n".join("\\&" + line if line[:1] in ".'" else line for line in lines)


def synopsis(argument: dict) -> str:
    """How an argument is written, with its value."""
    if argument["kind"] == "positional":
        return f"<{argument.get('valueName', 'value')}>"
    names = [("--" if n["kind"] == "long" else "-") + n["name"] for n in argument.get("names") or []]
    value = "" if argument["kind"] == "flag" else f" <{argument.get('valueName', 'value')}>"
    return ", ".join(names) + value


def page(command: dict, path: list[str]) -> str:
    """The page of one command."""
    name = "\\-".join(path)
    lines = [f'.TH "{"-".join(path).upper()}" 1', ".SH NAME", f"{name} \\- {escaped(command.get('abstract') or '')}"]
    shown = [a for a in command.get("arguments") or [] if a.get("shouldDisplay", True)]
    usage = " ".join(synopsis(a) if not a["isOptional"] else f"[{synopsis(a)}]" for a in shown)
    lines += [".SH SYNOPSIS", f".B {escaped(' '.join(path))}", escaped(usage)]
    if command.get("discussion"):
        lines += [".SH DESCRIPTION", ".nf", escaped(command["discussion"]), ".fi"]
    if shown:
        lines.append(".SH OPTIONS")
        for argument in shown:
            text = argument.get("abstract") or ""
            if argument.get("defaultValue"):
                text += f" (default: {argument['defaultValue']})"
            lines += [".TP", f".B {escaped(synopsis(argument))}", escaped(text)]
    others = [c for c in command.get("subcommands") or [] if c.get("shouldDisplay", True)]
    if others:
        lines.append(".SH COMMANDS")
        for other in others:
            lines += [".TP", f".BR {escaped('-'.join(path + [other['commandName']]))} (1)", escaped(other.get("abstract") or "")]
    return "\n".join(lines) + "\n"


def write(command: dict, path: list[str], folder: pathlib.Path) -> None:
    """Writes the page of a command, and those of the commands below it."""
    with gzip.GzipFile(folder / f"{'-'.join(path)}.1.gz", "wb", mtime=0) as file:
        file.write(page(command, path).encode())
    for other in command.get("subcommands") or []:
        if other.get("shouldDisplay", True) and other["commandName"] != "help":
            write(other, path + [other["commandName"]], folder)


def main() -> None:
    binary, folder = sys.argv[1], pathlib.Path(sys.argv[2])
    told = subprocess.run([binary, "--experimental-dump-help"], check=True, capture_output=True, text=True)
    command = json.loads(told.stdout)["command"]
    write(command, [command["commandName"]], folder)


main()
