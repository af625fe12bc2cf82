#!/usr/bin/env python3
"""screenshot.py BINARY FILE [FOLDER]: takes a screenshot of the console of a PostgreSQL cluster under pgbench.

The README's FILE is Documentation/console.png.
With FOLDER, it also writes every page there, wide and narrow and in both color schemes, for a review.
"""

import glob
import os
import subprocess
import sys
import time
from pathlib import Path

from console import PAGES
from running import Cluster, background, console
from support.browser import Browser
from support.waiting import wait_until


def main(binary: str, file: str, folder: str = "") -> None:
    with Cluster(binary, "--engine", "postgresql", "--readers", 2) as cluster:
        os.environ["PGPASSWORD"] = (
            (cluster.directory / "postgresql/shop/secrets/superuser-password").read_text().strip()
        )
        writer, reader = (endpoint["connectionString"] for endpoint in cluster.status()["endpoints"])
        pgbench = max(glob.glob("/usr/lib/postgresql/*/bin/pgbench"))
        subprocess.run([pgbench, "-iq", "-s2", writer], check=True, capture_output=True)
        cluster.run("failover")
        wait_until("all instances run", lambda: all(i["state"] == "available" for i in cluster.status()["instances"]))
        with (
            background(pgbench, "-c6", "-T900", writer),
            background(pgbench, "-nS", "-c4", "-R50", "-T900", reader),
            console(cluster) as (link, _),
            Browser() as browser,
        ):
            time.sleep(150 if folder else 15)
            browser.resize(1200, 684, "dark")
            browser.send("Emulation.setScrollbarsHidden", hidden=True)
            browser.open(link)
            browser.click("shop")
            browser.sees("Healthy")
            browser.center(".arrows path")
            browser.screenshot(Path(file))
            if folder:
                cluster.attempt("snapshot", "create", cluster.directory, "before-migration")
                review(browser, Path(folder))


def review(browser: Browser, folder: Path) -> None:
    for width, height, scheme in ((1280, 900, "light"), (1280, 900, "dark"), (400, 1100, "light")):
        browser.resize(width, height, scheme)
        for page in PAGES:
            browser.visit(page)
            time.sleep(1)
            browser.screenshot(folder / f"{page.lower()}-{width}-{scheme}.png")


if __name__ == "__main__":
    main(*sys.argv[1:])
