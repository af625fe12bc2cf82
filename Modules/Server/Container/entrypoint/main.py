#!/usr/bin/python3 -Bu
"""The entry point of the container image.

borealis-container [OPTION...]      Runs a service. The options are those of `borealis serve`.
borealis-container connect          Prints the connection string, the access key and a link to the console.
borealis-container health           Exits with 0 if the service has started and its API responds.
borealis-container pod [OPTION...]  Runs one machine of the Helm chart.
borealis-container PROGRAM...       Runs another program.
"""

import os
import sys
from pathlib import Path

import default_version
import pod
import standalone
from system import FAILURES


def main(arguments: list[str]) -> int:
    match arguments:
        case ["--help" | "-h"]:
            print(__doc__)
        case ["connect"]:
            standalone.print_access()
        case ["health"]:
            standalone.check_health()
        case ["pod", *options]:
            return pod.serve(options)
        case ["borealis" | "/usr/bin/borealis" as program, "serve", *options]:
            default_version.keep(*map(Path, options))
            os.execvp(program, arguments)
        case [program, *_] if not program.startswith("-"):
            os.execvp(program, arguments)
        case _:
            return standalone.serve(arguments)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except FAILURES as error:
        sys.exit(f"error: {error}")
