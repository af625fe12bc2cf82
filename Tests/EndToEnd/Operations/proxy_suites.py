#!/usr/bin/env python3
"""Runs the test suites of drivers on the endpoint and through a small pool for which other clients compete.

Usage: proxy_suites.py BINARY [SCENARIO...]

The script fails if a test passes only on the endpoint. BOREALIS_PROXY_TESTS selects tests, as `pytest -k` does.
`Tests/install-dependencies.sh driver-suites` provides the suites.
"""

import contextlib
import os
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

from proxy_wire import small_proxy, speed_up_logins
from support import ROOT, places
from support.checks import equal, expect
from support.credentials import without_account
from support.hosts import Fleet
from support.places import sql
from support.scenarios import run_scenarios
from support.workload import PASSWORD, SINGLE, USER, connect, shop, value

PREFIX = ROOT / ".build-drivers"
CONNECTIONS, COMPETITORS = 4, 7
# The other files need no server, start servers of their own, connect to other addresses, or only convert values.
PSYCOPG = "copy cursor cursor_common cursor_server notify pipeline prepared tpc transaction"
ASYNCPG = "cache_invalidation cancellation codecs copy cursor exceptions execute introspection"
ASYNCPG += " listeners prepare timeout transaction"
# A failure with one of these texts can be due to a busy machine, so only such a test is repeated.
TIMING = ("@pytest.mark.timing", "running block took", "timeout=0.", "should stop early")
PASSED = "passed"


@contextlib.contextmanager
def competition(address: str, options: dict[str, str]) -> Iterator[None]:
    """Clients with settings and prepared statements of their own keep taking the server connections."""
    is_over = threading.Event()

    def compete(number: int) -> None:
        with connect(address, prepare_threshold=0, **options) as connection:
            connection.execute(f"SET app.tenant = {number}; SET TIME ZONE {number}", prepare=False)
            while not is_over.wait(0.01):
                equal(value(connection, "SELECT current_setting('app.tenant'), pg_sleep(0.002)"), str(number))

    with ThreadPoolExecutor(COMPETITORS) as threads:
        results = threads.map(compete, range(COMPETITORS))
        try:
            yield
        finally:
            is_over.set()
        list(results)


def run_suite(driver: str, arguments: list[str], address: str, folder: Path) -> dict[str, str]:
    """Returns `PASSED` or the report of each test."""
    host, port = address.rsplit(":", 1)
    variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "PGHOST": host, "PGPORT": port, "PGUSER": USER}
    variables |= {"PGPASSWORD": PASSWORD, "PGDATABASE": "postgres", "PGSSLMODE": "disable"}
    variables |= {"PSYCOPG_TEST_DSN": f"host={host} port={port} user={USER} dbname=postgres"}
    command = [PREFIX / "bin/pytest", "-q", "--timeout=180", f"--junitxml={folder}/results.xml", *arguments]
    command += ["-o", f"cache_dir={folder}", "-k", os.environ.get("BOREALIS_PROXY_TESTS", "")]
    results: dict[str, str] = {}
    for options in ([], ["--last-failed"], ["--last-failed"]):
        done = subprocess.run(command + options, cwd=PREFIX / driver, env=variables, capture_output=True, text=True)
        expect(done.returncode in (0, 1), done.stdout[-3000:] + done.stderr)
        for case in ElementTree.parse(folder / "results.xml").iter("testcase"):
            name = f"{case.get('classname')}.{case.get('name')}"
            if name not in results or any(text in results[name] for text in TIMING):
                problems = [f"{one.tag}: {one.text}" for one in case if one.tag in ("failure", "error", "skipped")]
                results[name] = "\n".join(problems) or PASSED
        if not any(text in report for report in results.values() for text in TIMING):
            break
    return results


def compare(binary: str, driver: str, *arguments: str) -> None:
    expect((PREFIX / driver).exists(), "the suites are missing; run Tests/install-dependencies.sh driver-suites")
    results = []
    # Each run has a new cluster, because a failed test can leave objects behind.
    for has_proxy in (False, True):
        with Fleet(binary, "postgresql") as fleet:
            place = shop(fleet, *SINGLE, "--readers", "0")
            place.stop()
            place.ask("set", "parameters.max_prepared_transactions=10")
            places.start(place)
            sql(place, f"ALTER ROLE {USER} SUPERUSER", f"ALTER ROLE {USER} SET jit = off")
            speed_up_logins(place)
            address = small_proxy(place, CONNECTIONS) if has_proxy else places.address(place)
            # Clients share connections only if they have the same startup options.
            options = {"client_encoding": "'utf-8'"} if driver == "asyncpg" else {}
            with competition(address, options) if has_proxy else contextlib.nullcontext():
                results.append(run_suite(driver, list(arguments), address, Path(fleet.work, "pytest")))
    direct, pooled = ({name for name, report in one.items() if report == PASSED} for one in results)
    for name in sorted(direct - pooled):
        print(f"{name}:", *results[1].get(name, "It has not run.").splitlines()[-15:], sep="\n    ")
    print(f"Of {len(results[0])} tests, {len(direct)} passed on the endpoint and {len(pooled)} through the proxy.")
    expect(len(direct) > 0.75 * len(results[0]), "too few tests pass on the endpoint for a comparison")
    expect(direct <= pooled, f"these tests fail only through the proxy: {sorted(direct - pooled)}")


def psycopg(binary: str) -> None:
    files = [f"tests/test_{name}{variant}.py" for name in PSYCOPG.split() for variant in ("", "_async")]
    files += [f"tests/test_concurrency{variant}.py::test_cancel" for variant in ("", "_async")]
    # The excluded tests need further programs, or look for leaks in the driver.
    compare(binary, "psycopg", *files, "-m", "not (proxy or subprocess or refcount)")


def asyncpg(binary: str) -> None:
    compare(binary, "asyncpg", *(f"tests/test_{name}.py" for name in ASYNCPG.split()))


if __name__ == "__main__":
    run_scenarios(psycopg, asyncpg, setup=without_account)
