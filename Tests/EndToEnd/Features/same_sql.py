#!/usr/bin/env python3
"""Runs generated scripts and dumps through each path of Borealis and through the engine's own client.

The stored rows must be equal. A path may report an error instead only after a failover, or for a truncated dump.
"""

import argparse
import os
import pty
import select
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from random import Random

import generated_sql
import sql_sites
from generated_sql import COLUMNS, TABLES, Script, saved
from sql_sites import Done, Site
from support.checks import contains, equal, expect
from support.waiting import TIMEOUT, wait_until

SITES = {
    "process": sql_sites.one_process,
    "hosts": sql_sites.three_hosts,
    "service": sql_sites.service,
}


def said(done: Done) -> str:
    return (done.stdout + done.stderr).decode(errors="replace")


def error_of(done: Done) -> str:
    expect(
        done.returncode == 0 or done.returncode == 1 and done.stderr,
        f"exit code {done.returncode}: {said(done)}",
    )
    return said(done) if done.returncode else ""


def read_until(descriptor: int, text: str) -> str:
    output = b""
    while text.encode() not in output:
        part = select.select([descriptor], [], [], TIMEOUT)[0] and os.read(descriptor, 1 << 16)
        expect(part, f"'{text}' is missing from: {output!r}")
        output += part
    return output.decode(errors="replace")


class Comparison:
    """A database with random settings, whose tables are compared after each path."""

    def __init__(self, site: Site, random: Random, database: str) -> None:
        self.site, self.random, self.database = site, random, database
        self.is_default = database == site.default_database
        self.options = () if self.is_default else ("--database", database)
        self.tables = [name.format(home="public" if site.is_postgresql else database) for name in TABLES]
        settings = generated_sql.settings(random, site.is_postgresql)
        if site.is_postgresql:
            changes = [f"ALTER DATABASE {database} SET {name} = {value}" for name, value in settings.items()]
            equal(error_of(site.sql(*changes)), "")
        elif site.sets_parameters:
            equal(
                error_of(
                    site.run(
                        "parameters",
                        site.directory,
                        "set",
                        *map("=".join, settings.items()),
                    )
                ),
                "",
            )
        print(f"{site.engine}, database {database}: {settings}", flush=True)

    def rows(self) -> str:
        columns = "id, hex(v), d, unix_timestamp(s)"
        if self.site.is_postgresql:
            columns = "id, encode(convert_to(v, 'UTF8'), 'hex'), to_char(d, 'YYYY-MM-DD'), extract(epoch FROM s)"
        return self.site.ask(
            "".join(f"SELECT '{t}', {columns} FROM {t} ORDER BY id;" for t in self.tables),
            self.database,
        )

    def reset(self) -> None:
        self.site.ask(
            "".join(f"DELETE FROM {t}; INSERT INTO {t} (id) VALUES (0);" for t in self.tables),
            self.database,
        )

    def expected(self, data: bytes, *options: str) -> str:
        self.reset()
        done = self.site.program(False, self.database, *options, data=data)
        expect(done.returncode == 0, f"the engine's client refuses {data!r}: {said(done)}")
        rows = self.rows()
        self.reset()
        return rows

    def file(self, data: bytes) -> str:
        (self.site.work / "script.sql").write_bytes(data)
        return str(self.site.work / "script.sql")

    def paths(self) -> dict[str, Callable[[Script], str]]:
        """Each path runs a script and returns its error."""

        def tool(*arguments: str, **source: object) -> str:
            return error_of(self.site.sql(*self.options, *arguments, **source))

        paths: dict[str, Callable[[Script], str]] = {
            "arguments": lambda script: tool("--", *script.statements),
            "standard input": lambda script: tool(data=saved(self.random, script.text())),
            ".read": lambda script: tool(f".read {self.file(saved(self.random, script.text()))}"),
            "arguments and .read": lambda script: tool(
                script.statements[0],
                f".read {self.file(saved(self.random, script.text(1)))}",
            ),
        }
        if self.is_default:
            paths["shell"] = lambda script: tool("--mode", "json", data=saved(self.random, script.text()))
        for name, send in self.site.senders.items():
            paths[name] = lambda script, send=send: send(script.statements, self.database)
        return paths

    def script(self, path: str) -> Script:
        # Each call of the Data API has a session of its own.
        return generated_sql.script(self.random, self.site.is_postgresql, self.is_default, path != "data-api")

    def compare_scripts(self) -> None:
        for name, path in self.paths().items():
            script = self.script(name)
            expected = self.expected(script.text().encode())
            equal(
                (name, script.text(), path(script), self.rows()),
                (name, script.text(), "", expected),
            )

    def compare_with_failover(self, name: str) -> None:
        script = self.script(name)
        expected, point = (
            self.expected(script.text().encode()),
            self.random.randrange(1, len(script.statements)),
        )
        if name in ("standard input", "shell"):
            error = self.pause_input(script, point, ["--mode", "json"] if name == "shell" else [])
        else:
            script.statements.insert(
                point,
                "SELECT pg_sleep(2)" if self.site.is_postgresql else "DO sleep(2)",
            )
            with ThreadPoolExecutor(1) as thread:
                result = thread.submit(self.paths()[name], script)
                time.sleep(self.random.random())
                self.site.fail_over()
                error = result.result()
        self.site.wait_for_writer()
        print(
            f"  {name}, with a failover: {error.strip()[-150:] or 'no error'}",
            flush=True,
        )
        if not error:
            equal((name, script.text(), self.rows()), (name, script.text(), expected))

    def pause_input(self, script: Script, point: int, options: list[str]) -> str:
        """Fails over while the session is idle between two statements."""
        command = [
            *self.site.tool,
            "sql",
            "--cluster",
            self.site.directory,
            *self.options,
            *options,
        ]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with subprocess.Popen(command, bufsize=0, **pipes) as process:
            process.stdin.write(f"{script.text(0, point)}SELECT 4700 + 11 AS n;\n".encode())
            read_until(process.stdout.fileno(), "4711")
            self.site.fail_over()
            self.site.wait_for_writer()
            output = process.communicate(script.text(point).encode(), TIMEOUT)
        return error_of(subprocess.CompletedProcess(command, process.returncode, *output))

    def compare_dumps(self) -> None:
        site, random = self.site, self.random
        site.ask(self.script("data-api").text(), self.database)
        if site.is_postgresql:
            encoding = random.choice(("UTF8", "GB18030" if self.is_default else "LATIN1"))
            options = [
                "--clean",
                "-t",
                "*.t",
                "-E",
                encoding,
                *random.choice(([], ["--inserts"])),
            ]
            client = []
        else:
            encoding = random.choice(("utf8mb4", "big5", "gbk", "sjis", "latin1"))
            client = [f"--default-character-set={encoding}"]
            options = [
                *client,
                "--no-tablespaces",
                *(["--set-gtid-purged=OFF"] * (site.engine == "mysql")),
            ]
        dump = site.program(True, self.database, *options)
        expect(dump.returncode == 0, said(dump))
        expected = self.expected(dump.stdout, *client)
        data = saved(random, dump.stdout.decode()) if encoding in ("UTF8", "utf8mb4") else dump.stdout
        loads = {
            "pipe": lambda data: site.sql(*self.options, "--mode", random.choice(("table", "json")), data=data),
            ".read": lambda data: site.sql(*self.options, f".read {self.file(data)}"),
        }
        for name, load in loads.items():
            self.reset()
            equal(
                (name, encoding, error_of(load(data)), self.rows()),
                (name, encoding, "", expected),
            )
            cut = dump.stdout[: random.randrange(200, dump.stdout.rindex(b"ump complete") - 30)]
            contains(error_of(load(cut)), "incomplete")
            if name == "pipe":
                site.ask(tables(site, self.database), self.database)
        equal(self.rows(), expected)  # A file is checked before anything runs.

    def compare_past(self) -> None:
        text, day, moment = generated_sql.values(self.random, self.site.is_postgresql, self.is_default)
        query = f"SELECT concat('<', hex({text}), unix_timestamp({moment}), '>');"
        if self.site.is_postgresql:
            parts = f"md5({text}), to_char({day}::date, 'YYYYMMDD'), extract(epoch FROM {moment}::timestamptz)"
            query = f"SELECT concat('<', {parts}, current_schema, '>');"
        name = f"s{self.random.randrange(10**9)}"
        equal(error_of(self.site.run("snapshot", self.site.directory, name)), "")
        at = ("at", self.site.directory, f"snapshot:{name}", *self.options)
        done = self.site.run(*at, query) if self.random.random() < 0.5 else self.site.run(*at, data=query.encode())
        contains(said(done), self.site.ask(query, self.database).strip())


def tables(site: Site, database: str) -> str:
    columns = COLUMNS.format(timestamp="timestamptz" if site.is_postgresql else "timestamp")
    names = [name.format(home="public" if site.is_postgresql else database) for name in TABLES]
    return "CREATE SCHEMA IF NOT EXISTS other;" + "".join(
        f"DROP TABLE IF EXISTS {name}; CREATE TABLE {name} {columns};" for name in names
    )


def client_commands(site: Site) -> None:
    """A script has the commands and the line numbers of the engine's client, and a dump runs no program."""
    folder, mark = site.work / "db", site.work / "mark"
    folder.mkdir()
    (folder / "part.sql").write_text("SELECT 4700 + 11;\n")
    include = "\\ir part.sql" if site.is_postgresql else f"source {folder}/part.sql;"
    for encoding in ("utf-8", "utf-16"):
        (folder / "main.sql").write_text(f"{include}\n\nSELECT missing;\nSELECT 4700 + 12;\n", encoding)
        error = error_of(site.sql(f".read {folder}/main.sql"))
        contains(error, "4711", ":3: ERROR" if site.is_postgresql else "at line 3")
        expect("4712" not in error, f"the script has continued: {error}")
    header = "-- PostgreSQL database dump" if site.is_postgresql else "-- MySQL dump"
    trailer = header + " complete" if site.is_postgresql else "-- Dump completed"
    # This setting hides the command from a filter that cannot evaluate it.
    hidden = "SELECT set_config('standard_conforming_strings', 'off', false);\nSELECT '\\''; \\! touch {} #'\n"
    for body in (
        "\\! touch {}\n;\n",
        hidden if site.is_postgresql else "system touch {};\n",
    ):
        expect(
            error_of(site.sql(data=f"{header}\n{body.format(mark)}{trailer}\n".encode())),
            f"{body} was accepted",
        )
        expect(not mark.exists(), f"{body} has run a program")


def definers(site: Site) -> None:
    """No object of a dump gains the master user's privileges, unless it had those of root."""
    dump = (
        "-- MySQL dump\nCREATE TABLE loaded (n int);\nCREATE DEFINER=`{}`@`%` PROCEDURE p() DO 1;\n-- Dump completed\n"
    )
    (site.work / "dump.sql").write_text(dump.format("app"))
    contains(error_of(site.sql(file=site.work / "dump.sql")), "`app`@`%`", "nothing was run")
    equal(error_of(site.sql(data=dump.format("root").encode())), "")
    found = site.ask("SELECT definer FROM information_schema.routines WHERE routine_name = 'p'")
    equal(found, f"{site.login['user']}@%\n")


def prompt(site: Site) -> None:
    """At the prompt of the built-in shell, Ctrl-C cancels the statement and keeps the session."""
    terminal, other_end = pty.openpty()
    sleep = "pg_sleep" if site.is_postgresql else "sleep"
    *prefix, binary = site.tool
    command = [
        *prefix,
        "setsid",
        "--ctty",
        "--wait",
        binary,
        "sql",
        "--cluster",
        site.directory,
        "--mode",
        "list",
    ]
    with subprocess.Popen(command, stdin=other_end, stdout=other_end, stderr=other_end) as process:
        try:
            os.write(
                terminal,
                f"CREATE TEMPORARY TABLE kept AS SELECT 4700 + 11 AS n; SELECT {sleep}(999);\n".encode(),
            )
            running = "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'SELECT sleep%'"
            if site.is_postgresql:
                running = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
            wait_until(
                "the statement runs",
                lambda: "1" in site.sql("--mode", "csv", running).stdout.decode(),
            )
            read_until(terminal, "=> ")
            os.write(terminal, b"\x03")
            read_until(terminal, "=> ")
            os.write(terminal, b"SELECT n FROM kept;\n")
            read_until(terminal, "4711")
        finally:
            os.close(other_end)
            os.close(terminal)
        process.wait(TIMEOUT)


def compare(site: Site, random: Random, rounds: int, is_short: bool) -> None:
    latin = "ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0" if site.is_postgresql else "CHARACTER SET latin1"
    site.ask(f"CREATE DATABASE latin {latin}")
    for number in range(rounds):
        database = "latin" if number % 2 else site.default_database
        site.ask(tables(site, database), database)
        comparison = Comparison(site, random, database)
        comparison.compare_scripts()
        comparison.compare_dumps()
        if number == 0 or not is_short:
            comparison.compare_with_failover(random.choice(list(comparison.paths())) if number else "shell")
        if site.has_past and not is_short:
            comparison.compare_past()
    client_commands(site)
    prompt(site)
    if not site.is_postgresql:
        definers(site)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("engines", nargs="+", choices=("postgresql", "mysql", "mariadb"))
    parser.add_argument("--site", choices=SITES, default="process")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument(
        "--short",
        action="store_true",
        help="fail over only once, and do not query the past",
    )
    options = parser.parse_args()
    if options.site == "service":
        from support.machines import isolate

        isolate()
    for engine in options.engines:
        with SITES[options.site](os.path.realpath(options.binary), engine) as site:
            compare(site, Random(options.seed), options.rounds, options.short)
        print(f"ok {engine}, seed {options.seed}", flush=True)


if __name__ == "__main__":
    main()
