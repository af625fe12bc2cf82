#!/usr/bin/env -S python3 -B
"""completions.py BINARY SHELL: prints the completion script of borealis for bash, zsh or fish.

The borealis program has only placeholders for the commands of borealis-lab, so its own script lacks their options.
This script replaces the parts that describe those commands with the corresponding parts of the script of borealis-lab.
"""

import re
import sys
from pathlib import Path

from manual import describe, laboratory, output, subcommands

# For each shell, the patterns of the parts of a script that describe the command NAME and its subcommands.
FUNCTIONS = [r"(?:^_borealis_NAME(?:_[\w-]+)?\(\) \{\n(?:.*\n)*?\}\n\n?)+"]
PARTS = {
    "bash": FUNCTIONS,
    "zsh": FUNCTIONS,
    "fish": [r"^ {8}case 'NAME'\n(?: {12}.*\n)+", r"""(?:^complete -c 'borealis' -n '\w+ "borealis NAME[ "].*\n)+"""],
}


def main() -> None:
    if len(sys.argv) != 3 or sys.argv[2] not in PARTS:
        sys.exit("usage: completions.py BINARY bash|zsh|fish")
    binary, shell = Path(sys.argv[1]).resolve(), sys.argv[2]
    script, source = (
        output(program, "--generate-completion-script", shell) for program in (binary, laboratory(binary))
    )
    for command in subcommands(describe(laboratory(binary))):
        for part in PARTS[shell]:
            pattern = re.compile(part.replace("NAME", re.escape(command["commandName"])), re.MULTILINE)
            placeholder, replacement = pattern.search(script), pattern.search(source)
            if not placeholder or not replacement:
                sys.exit(f"cannot find '{command['commandName']}' in the {shell} completion scripts; update PARTS")
            script = script[: placeholder.start()] + replacement[0] + script[placeholder.end() :]
    sys.stdout.write(script)


if __name__ == "__main__":
    main()
