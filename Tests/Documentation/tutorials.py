#!/usr/bin/env python3
"""Runs the terminal sessions of the README and the tutorials, and compiles the manual's Swift examples.

In README.md and Documentation/Start, a fenced block marked `console` is a terminal session. The commands of one page
(the lines that begin with `$ `) run in order in one shell, with BUILD_DIR on the PATH. Only two things are changed:
`/tmp/` becomes a temporary directory, and the tutorial's ports become free ones.

Every command must succeed, unless the page shows it printing an SQL `ERROR`. Query results must be what the page shows.
Other output contains times and LSNs, so it is only required to exist; --update rewrites it from the run. --update never
rewrites a query result, so it cannot hide a lost row.

The `swift` blocks of those pages are joined into one program per page and type-checked against BUILD_DIR/Modules. Other
pages opt in block by block, with the line `<!-- typecheck -->` before the block.

The MySQL and RDS API tutorials take minutes, so they run only with `--only mysql` or `--only aws`. Their output depends
on the installed server, so they have `sh` and `python` blocks that show none. All of those blocks run, and every
command must succeed, unless it has the comment `# Fails with TEXT.` The comment `# Prints A and B.` gives the last
words of its output. These pages run with their own ports in a network namespace, which needs root. It has only the
loopback interface, so a mistake in a page cannot send a request to Amazon.
"""

import argparse
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TUTORIALS = [ROOT / "README.md", *sorted((ROOT / "Documentation/Start").glob("*.md"))]
BLOCK = re.compile(
    r"^(?P<mark><!-- typecheck -->\n)?```(?P<language>\w*)\n(?P<body>.*?)^```$", re.MULTILINE | re.DOTALL
)
COMMAND = re.compile(r"^\$ (?P<text>.*)\n(?P<shown>(?:(?!\$ ).*\n)*)", re.MULTILINE)
QUERY = re.compile(r"(psql|borealis (sql|at)) ")
SHOWN_PORT = 15432  # The writer endpoint; the reader endpoint has the next port.
SEPARATOR = "=== exit status "
HANG_SECONDS = 300
SCRIPTED = {"mysql": "MySQLTutorial.md", "aws": "AWSTutorial.md"}
SCRIPT_HANG_SECONDS = 1500  # The AWS CLI polls only every 30 seconds while it waits.
# A statement continues over indented lines, and over the end of a function or a loop.
STATEMENT = re.compile(r"^\S.*(?:\n(?: .*|\}|done)$)*", re.MULTILINE)
CLAIM = re.compile(r" +# (?:Prints (?P<words>.*)|Fails with (?P<error>.*))\.$")
# This replaces the service's own terminal, and the Ctrl-C at the end.
IN_BACKGROUND = """ > service.log 2>&1 &
service=$!
trap 'kill $service; wait $service' EXIT
until grep -qs AWS_EC2_METADATA_DISABLED service.log; do kill -0 $service; sleep 0.2; done
cat service.log"""
# The AWS clients have these settings until the page makes its own.
AWS_DEFAULTS = {
    "AWS_ENDPOINT_URL": "http://127.0.0.1:7480",
    "AWS_DEFAULT_REGION": "eu-west-1",
    "AWS_ACCESS_KEY_ID": "dummy",
    "AWS_SECRET_ACCESS_KEY": "dummy",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_EC2_METADATA_DISABLED": "true",
}


class Failure(Exception):
    """A page says something that is not true."""


@dataclass
class Command:
    """A command of a session, the output that the page shows, and where that output is in the page."""

    text: str
    shown: str
    span: tuple[int, int]


def commands_of(page: str) -> list[Command]:
    found = []
    for block in BLOCK.finditer(page):
        if block["language"] == "console":
            matches = list(COMMAND.finditer(page, *block.span("body")))
            if not matches or matches[0].start() != block.start("body"):
                raise Failure(f"a console block does not begin with a command:\n{block['body']}")
            found += [Command(match["text"], match["shown"], match.span("shown")) for match in matches]
    return found


def free_port_pair(first: int) -> int:
    for port in range(first, first + 500, 2):
        with socket.socket() as writer, socket.socket() as reader, contextlib.suppress(OSError):
            writer.bind(("127.0.0.1", port))
            reader.bind(("127.0.0.1", port + 1))
            return port
    raise Failure(f"no two consecutive ports are free from {first} on")


def substitute(text: str, pairs: dict[str, str]) -> str:
    """Replaces all keys in one pass. A number is replaced only where it is not part of a longer one."""
    pattern = "|".join(rf"\b{key}\b" if key.isdigit() else re.escape(key) for key in pairs)
    return re.sub(pattern, lambda match: pairs[match[0]], text)


def run_session(commands: list[str], build: Path, first_port: int | None) -> tuple[list[tuple[str, int]], str]:
    """Returns the output and exit status of each command that finished, and the output that followed them.

    The output has the page's own paths and ports. Without a port, the commands get a network of their own.
    """
    foreign = re.compile(r"PG|MYSQL_|AWS_|.*_proxy$", re.IGNORECASE)
    environment = {name: value for name, value in os.environ.items() if not foreign.match(name)} | AWS_DEFAULTS
    environment |= {"PATH": f"{build}:{os.environ['PATH']}", "LC_ALL": "C.UTF-8", "PSQLRC": "/dev/null"}
    with tempfile.TemporaryDirectory(prefix="borealis-") as work, tempfile.TemporaryFile("w+") as transcript:
        os.chmod(work, 0o755)  # As /tmp: PostgreSQL runs as another user when the test runs as root.
        port = free_port_pair(first_port) if first_port else SHOWN_PORT
        pairs = {"/tmp/": f"{work}/", str(SHOWN_PORT): str(port), str(SHOWN_PORT + 1): str(port + 1)}
        script = "".join(f'{substitute(command, pairs)}\necho "{SEPARATOR}$?"\n' for command in commands)
        shell = subprocess.Popen(
            ["bash", "-c", script]
            if first_port
            else ["unshare", "--net", "bash", "-ec", f"ip link set lo up\n{script}"],
            cwd=work,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=transcript,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        try:
            shell.wait(HANG_SECONDS if first_port else SCRIPT_HANG_SECONDS)
        except subprocess.TimeoutExpired:
            print("The session timed out.", file=sys.stderr)
        finally:
            if shell.returncode != 0:
                for log in sorted(Path(work).glob("*.log")):
                    print(f"{log.name}:\n{log.read_text()}", file=sys.stderr)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGTERM)
            shell.wait()
            for cluster in [*Path(work).glob("*/cluster.json"), *Path(work).glob("*/clusters/*/cluster.json")]:
                subprocess.run([build / "borealis", "down", cluster.parent], capture_output=True, check=False)
        transcript.seek(0)
        text = substitute(transcript.read(), {actual: shown for shown, actual in pairs.items()})
    *parts, rest = re.split(rf"{SEPARATOR}(\d+)\n", text)
    return list(zip(parts[::2], map(int, parts[1::2]), strict=True)), rest


def trimmed(output: str) -> str:
    return "".join(line.rstrip() + "\n" for line in output.rstrip().splitlines())


def check_session(path: Path, build: Path, first_port: int, update: bool) -> int:
    """Runs the session of a page, and returns the number of its commands."""
    page = path.read_text()
    commands = commands_of(page)
    results, rest = run_session([command.text for command in commands], build, first_port) if commands else ([], "")
    for command, (output, status) in zip(commands, results, strict=False):
        if (status != 0) != command.shown.startswith("ERROR"):
            raise Failure(f"`{command.text}` exited with status {status}:\n{output}")
        if QUERY.match(command.text):
            if trimmed(output) != trimmed(command.shown):
                raise Failure(f"`{command.text}` printed\n{output}but the page shows\n{command.shown}")
        elif not update and bool(output.strip()) != bool(command.shown.strip()):
            raise Failure(f"`{command.text}` printed\n{output}but the page shows\n{command.shown}(run with --update)")
    if len(results) < len(commands):
        raise Failure(f"`{commands[len(results)].text}` did not finish:\n{rest}")
    if update:
        for command, (output, _) in reversed(list(zip(commands, results, strict=True))):
            page = page[: command.span[0]] + trimmed(output) + page[command.span[1] :]
        path.write_text(page)
    return len(commands)


def statements_of(page: str) -> list[str]:
    found = []
    for block in BLOCK.finditer(page):
        if block["language"] == "sh":
            found += STATEMENT.findall(block["body"])
        elif block["language"] == "python":
            found.append(f"python3 <<'END'\n{block['body']}END")
    return found


def runnable(statement: str) -> str:
    """Adapts a statement to a single shell that exits at the first failure."""
    claim = CLAIM.search(statement)
    if " # " in statement and not claim:
        raise Failure(f"the comment of `{statement}` is not in a form that can be checked")
    if statement.startswith("borealis serve "):
        return statement + IN_BACKGROUND
    return f"! {statement}" if claim and claim["error"] else statement


def check_script(path: Path, build: Path) -> int:
    """Runs the `sh` and `python` blocks of a page, and returns the number of their statements."""
    statements = statements_of(path.read_text())
    results, rest = run_session([runnable(statement) for statement in statements], build, None)
    for statement, (output, status) in zip(statements, results, strict=False):
        holds = status == 0
        if statement.startswith("borealis serve "):
            shown = [line for line in statements if line.startswith("export AWS_")]
            holds &= re.findall(r"export AWS_.*", output) == shown
        elif (claim := CLAIM.search(statement)) and claim["error"]:
            holds &= claim["error"].strip('"').lower() in output.lower()
        elif claim:
            words = claim["words"].split(" and ")
            holds &= output.split()[-len(words) :] == words
        if not holds:
            raise Failure(f"`{statement}` did not do what the page says:\n{output}")
    if len(results) < len(statements):
        raise Failure(f"`{statements[len(results)]}` failed or did not finish:\n{rest}")
    return len(statements)


def run_tool(arguments: list[str]) -> None:
    result = subprocess.run(arguments, capture_output=True, text=True, timeout=HANG_SECONDS, check=False)
    if result.returncode != 0:
        raise Failure(f"a Swift example does not compile:\n{result.stdout}{result.stderr}")


def check_swift(path: Path, build: Path, work: Path) -> int:
    """Type-checks the Swift examples of a page, and returns their number."""
    blocks = [
        block["body"]
        for block in BLOCK.finditer(path.read_text())
        if block["language"] == "swift" and (block["mark"] or path in TUTORIALS)
    ]
    manifests = [block for block in blocks if block.startswith("// swift-tools-version")]
    for manifest in manifests:
        (work / "Package.swift").write_text(manifest)
        run_tool(["swift", "package", "--package-path", str(work), "dump-package"])
    if program := "\n".join(block for block in blocks if block not in manifests):
        (work / "main.swift").write_text(program)
        arguments = ["swiftc", "-typecheck", "-swift-version", "6", "-warnings-as-errors", "-I", str(build / "Modules")]
        for folder in ("Modules", "Plugins"):
            for module_map in sorted((ROOT / folder).rglob("module.modulemap")):
                arguments += ["-Xcc", f"-fmodule-map-file={module_map}"]
        # SwiftPM writes the maps of C targets there, unless a package has its own.
        packaged = (build / "../../checkouts").glob("swift-*/Sources/*/include/module.modulemap")
        for module_map in sorted([*packaged, *build.glob("*.build/module.modulemap")]):
            arguments += ["-Xcc", f"-fmodule-map-file={module_map}"]
        run_tool([*arguments, str(work / "main.swift")])
    return len(blocks)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD_DIR", type=Path, help="the directory with `borealis` and `Modules`")
    parser.add_argument("--update", action="store_true", help="rewrite the output that the sessions show")
    parser.add_argument("--only", choices=["sessions", "swift", *SCRIPTED], help="run one kind of check")
    parser.add_argument("--first-port", type=int, default=27400, help="where the search for free ports begins")
    options = parser.parse_args()
    build = options.build.resolve()
    if not (build / "borealis").is_file():
        parser.error(f"{build} does not contain the program borealis")
    failures = commands = examples = 0
    outside_manual = [ROOT / "README.md", ROOT / "Modules/Protocols/Implementing.md"]
    for path in [*outside_manual, *sorted((ROOT / "Documentation").rglob("*.md"))]:
        try:
            if path.name == SCRIPTED.get(options.only):
                commands += check_script(path, build)
            if options.only in (None, "sessions") and path in TUTORIALS:
                commands += check_session(path, build, options.first_port, options.update)
            if options.only in (None, "swift"):
                with tempfile.TemporaryDirectory(prefix="borealis-") as work:
                    examples += check_swift(path, build, Path(work))
        except Failure as failure:
            failures += 1
            print(f"FAILED {path.relative_to(ROOT)}: {failure}", file=sys.stderr)
    print(f"{commands} commands ran, {examples} Swift examples compiled, {failures} pages failed")
    found_nothing = (options.only != "swift" and not commands) or (options.only in (None, "swift") and not examples)
    return 1 if failures or found_nothing else 0


if __name__ == "__main__":
    sys.exit(main())
