"""What the tests of the image and the chart share: the sandbox and the image."""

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


def work() -> Path:
    return Path(os.environ["WORK"])
