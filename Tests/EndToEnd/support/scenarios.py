"""Runs the scenarios of a script."""

import contextlib
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")


def run_scenarios(
    *scenarios: Callable[[T], None],
    setup: Callable[[str], contextlib.AbstractContextManager[T]] = contextlib.nullcontext,
) -> None:
    """The main function of a script whose arguments are BINARY [SCENARIO...].

    Each scenario gets a new `setup(BINARY)`, such as a `Service`. By default it gets the path of the program.
    """
    known = {scenario.__name__: scenario for scenario in scenarios}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(known):
        sys.exit(f"usage: {sys.argv[0]} BINARY [{' | '.join(known)}]...")
    # The runner stops a part with SIGTERM. The clusters are outside its process group, so the cleanup must run.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The test was stopped."))
    for name in sys.argv[2:] or known:
        began = time.monotonic()
        with setup(os.path.realpath(sys.argv[1])) as argument:
            known[name](argument)
        print(f"ok {name} ({time.monotonic() - began:.0f} s)", flush=True)


def run_in_parallel(run: Callable[[str], None], names: Iterable[str], workers: int) -> None:
    """Calls `run` with the name of each scenario, and then exits, with 1 if any of them has failed."""

    def passes(name: str) -> bool:
        try:
            run(name)
        except Exception:
            print(f"{name}: FAILED\n{traceback.format_exc()}", flush=True)
            return False
        print(f"{name}: passed", flush=True)
        return True

    with ThreadPoolExecutor(workers) as pool:
        results = list(pool.map(passes, names))
    sys.exit(0 if all(results) else 1)
