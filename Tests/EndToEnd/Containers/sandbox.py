"""What the tests of the image and the chart share: the sandbox and the image."""

import functools
import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
IMAGE = "localhost/borealis"

from support.checks import expect


def attempt(*command: object, text: str = "") -> subprocess.CompletedProcess[str]:
    words = list(map(str, command))
    return subprocess.run(words, input=text, capture_output=True, text=True, timeout=1200, check=False)


def run(*command: object, text: str = "") -> str:
    done = attempt(*command, text=text)
    expect(done.returncode == 0, f"{command} failed: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def enter() -> None:
    """Runs this script again inside the sandbox, and builds the image from the package in its first argument."""
    if len(sys.argv) < 2:
        sys.exit(sys.modules["__main__"].__doc__)
    if os.environ.get("BOREALIS_SANDBOX") != "1":
        os.execv(HERE / "sandbox.sh", ["sandbox.sh", "env", "BOREALIS_SANDBOX=1", sys.executable, *sys.argv])
    tools = [f"{ROOT}/.build-{name}/bin" for name in ("kubernetes", "helm", "compose", "s3")]
    os.environ["PATH"] = ":".join([*tools, os.environ["PATH"]])
    # An interrupted run leaves its containers in the cache.
    if left := run("podman", "ps", "--all", "--external", "--quiet").split():
        run("podman", "rm", "--force", *left)
    run(ROOT / "Modules/Server/Container/make.sh", sys.argv[1], IMAGE)
    run("podman", "image", "prune", "--force")


@functools.cache
def build_released_image() -> str:
    """Builds the image of release 0.5.0, with its entry point and its versions of PostgreSQL, and returns its name.

    It has the current `borealis`, unless BOREALIS_RELEASED_PACKAGE names the Debian package of that release.
    """
    folder, image = work() / "released", f"{IMAGE}:0.5.0"
    folder.mkdir()
    scripts, servers = "Modules/Server/Container", folder / "postgresql.tar"
    run("git", "-C", ROOT, "archive", f"--output={folder}/source.tar", "d8bf3f08", scripts)
    run("tar", "--extract", "--file", folder / "source.tar", "--directory", folder)
    run("cp", os.environ["POSTGRESQL_ARCHIVE"], servers)
    run("tar", "--delete", "--file", servers, "usr/lib/postgresql/17", "usr/lib/postgresql/18")
    package = os.environ["BOREALIS_RELEASED_PACKAGE"] or sys.argv[1]
    run("env", f"POSTGRESQL_ARCHIVE={servers}", folder / scripts / "make.sh", package, image)
    return image


def work() -> Path:
    return Path(os.environ["WORK"])
