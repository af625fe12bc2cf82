"""A substitute for `systemctl`, for the tests of `borealis upgrade`."""

import subprocess

from support.checks import expect
from support.waiting import PATIENCE

# It answers from the files that the test writes in $UNITS, and leaves the restarts to the test.
SYSTEMCTL = """#!/bin/sh
case "$1 $3" in
"show --property=MainPID") cat "$UNITS/$4" ;;
"show --property=ExecStart") echo "{ path=$UNITS/../borealis ; argv[]=borealis }" ;;
restart*) shift 2; echo "$@" >"$UNITS/request"; mv "$UNITS/request" "$UNITS/restart" ;;
*) exit 1 ;;
esac
"""


def ends(run: subprocess.Popen[str], code: int, text: str) -> None:
    said, _ = run.communicate(timeout=PATIENCE)
    expect(
        run.returncode == code and text in said, f"{run.args}: expected {code} and '{text}': {run.returncode} {said}"
    )
