#!/usr/bin/env python3
"""mysql_guide.py BINARY [mysql | mariadb]: runs Documentation/Guides/MySQLMigration.md under a write load; needs root.

Every command of the page runs in one shell and must succeed, and the comment `# Prints TEXT.` gives its last line. Only
directories and the addresses of plain servers are replaced. This script does what the page asks of the application and
of the source's operator. It has a network namespace of its own, so a mistake in the page cannot reach Amazon.
"""

import contextlib
import itertools
import os
import re
import signal
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

sys.dont_write_bytecode = True
import pymysql
from support.checks import Failure, contains, equal, expect
from support.exported import Exported
from support.ledger import Ledger
from support.login import MYSQL, Login
from support.machines import isolate
from support.outside_mysql import OutsideMySQL, program
from support.scenarios import run_scenarios
from support.service import Service
from support.system import run
from support.waiting import TIMEOUT, wait_until

PAGE = Path(__file__).resolve().parents[3] / "Documentation/Guides/MySQLMigration.md"
BLOCK = re.compile(r"(?ms)^ *```sh\n(.*?)^ *```$")
STATEMENT = re.compile(r"(?m)^[^#\s].*(?:\n(?: .*|\})$)*")
# The privileges of the master user of RDS, except RELOAD, with which a plain server would allow the global read lock.
MASTER = """SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES,
    CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW,
    CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER"""
TABLES = [
    "CREATE TABLE ledger (n INT PRIMARY KEY, twice INT AS (2 * n) STORED)",
    # A transaction that is applied twice or not at all changes this sum without an error.
    "CREATE TABLE total (id INT PRIMARY KEY, n BIGINT)",
    "INSERT INTO total VALUES (1, 0)",
    "CREATE TABLE calls (id SERIAL, what VARCHAR(30))",
    "CREATE TABLE `größe x` (id INT PRIMARY KEY, note TEXT, data BLOB, document JSON, at TIMESTAMP(6) NULL)",
    """INSERT INTO `größe x` VALUES (1, '🌌\\nCREATE DEFINER=`a`@`b` ', x'00ff27', '{"a": [1.5]}', NOW(6))""",
    "CREATE TABLE kinds (id INT PRIMARY KEY, place POINT, bits BIT(9), kind ENUM('a'), t TEXT CHARSET latin1, f FLOAT)",
    "INSERT INTO kinds VALUES (1, POINT(1, 2), 257, 'a', 'é', 1.5), (2, NULL, NULL, NULL, NULL, NULL)",
]


def objects(name: str) -> list[str]:
    """The statements that create a trigger, a function, a view, a procedure and an event."""
    note = "INSERT INTO calls (what) VALUES"
    return [
        f"CREATE TABLE {name}_table (id SERIAL)",
        f"CREATE TRIGGER {name}_trigger AFTER INSERT ON {name}_table FOR EACH ROW {note} ('{name} trigger')",
        f"CREATE FUNCTION {name}_function() RETURNS INT READS SQL DATA RETURN (SELECT 7 FROM total)",
        f"CREATE VIEW {name}_view AS SELECT {name}_function() AS n FROM total",
        f"CREATE PROCEDURE {name}_procedure() BEGIN DO 0; {note} ('{name} procedure'); END",
        f"CREATE EVENT {name}_event ON SCHEDULE EVERY 1 SECOND DO {note} ('{name} event')",
    ]


def expect_working(app: Login, *names: str) -> None:
    """Expects that the application can use each of the `objects` with these names, and that the events run."""
    last = app.sql("SELECT COALESCE(MAX(id), 0) FROM calls")
    for name in names:
        equal(app.sql(f"INSERT INTO {name}_table VALUES (); CALL {name}_procedure(); SELECT n FROM {name}_view"), "7")
    app.sees(f"SELECT COUNT(DISTINCT what) FROM calls WHERE id > {last}", str(3 * len(names)))


class Shell:
    """Runs the blocks of the page that apply to an engine, in their order within each section."""

    def __init__(self, service: Service, engine: str, addresses: dict[str, str]) -> None:
        self.addresses, self.directory = addresses, service.work / "client"
        self.directory.mkdir()
        other = "# MariaDB\n" if engine == "mysql" else "# MySQL\n"
        self.sections: dict[str, list[str]] = {}
        for section in PAGE.read_text().split("\n## "):
            blocks = [textwrap.dedent(block) for block in BLOCK.findall(section)]
            self.sections[section.split("\n")[0]] = [block for block in blocks if not block.startswith(other)]
        folders = [os.path.dirname(path) for path in (program(engine, "mysqldump"), service.binary, sys.executable)]
        # The folder of MariaDB's clients may also have another AWS CLI.
        environment = service.environment | {"PATH": ":".join([*reversed(folders), os.environ["PATH"]])}
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(
            ["bash"], cwd=self.directory, env=environment, stdin=pipe, stdout=pipe, text=True, start_new_session=True
        )

    def close(self) -> None:
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def attempt(self, statement: str) -> tuple[bool, str]:
        """Returns whether a statement has succeeded, and its output."""
        for shown, actual in self.addresses.items():
            statement = statement.replace(shown, actual)
        self.process.stdin.write(f"{{ {statement}\n}} < /dev/null > ../output 2>&1; echo $?\n")
        self.process.stdin.flush()
        status = self.process.stdout.readline()
        return status == "0\n", (self.directory.parent / "output").read_text(errors="replace").strip()

    def run(self, statement: str) -> str:
        has_succeeded, output = self.attempt(statement)
        expect(has_succeeded, f"`{statement}` has failed:\n{output}")
        if claim := re.search(r"# Prints (\S+)\.$", statement):
            expect(output.split("\n")[-1] == claim[1], f"`{statement}` has printed:\n{output}")
        return output

    def follow(self, section: str, count: int | None = None) -> str:
        """Runs the next blocks of a section, or all that are left, and returns their output."""
        blocks = self.sections[section][:count]
        expect(blocks and count in (None, len(blocks)), f"the section '{section}' has too few blocks")
        del self.sections[section][: len(blocks)]
        return "\n".join(self.run(statement) for statement in STATEMENT.findall("".join(blocks)))

    def waits(self, statement: str, output: str) -> None:
        wait_until(f"`{statement}` prints {output}", lambda: self.run(statement) == output)


class Application(Ledger):
    """Two sessions whose transactions each insert a number and add it to a sum. None of them may fail."""

    def __init__(self) -> None:
        super().__init__()
        self.numbers, self.failures = itertools.count(1), list[Exception]()

    def write(self, login: Login, is_over: threading.Event) -> None:
        account = {"user": login.user, "password": login.password, "database": login.database}
        # Without TLS, MySQL's default authentication would need another package.
        account["ssl"] = {"check_hostname": False}
        try:
            with pymysql.connect(host=login.host, port=login.port, read_timeout=TIMEOUT, **account) as line:
                while not is_over.wait(0.1):
                    number, begin = next(self.numbers), time.monotonic()
                    try:
                        line.query(f"INSERT INTO ledger (n) VALUES ({number})")
                        line.query(f"UPDATE total SET n = n + {number}")
                        line.commit()
                        self.acknowledge(number, login, begin)
                    except pymysql.OperationalError as error:
                        # As the page says, the locks of a dump can make a transaction the victim of a deadlock.
                        if error.args[0] != 1213:
                            raise
                        line.rollback()
                        self.refused.add(number)
        except Exception as error:
            self.failures.append(error)

    def advance(self) -> None:
        count = len(self.acknowledged)
        wait_until("the application commits", lambda: self.failures or len(self.acknowledged) > count + 10)
        equal(self.failures, [])

    @contextlib.contextmanager
    def writing(self, login: Login) -> Iterator[None]:
        is_over = threading.Event()
        threads = [threading.Thread(target=self.write, args=(login, is_over), daemon=True) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            self.advance()
            yield
            self.advance()
        finally:
            is_over.set()
            for thread in threads:
                thread.join()

    def verify(self, login: Login) -> None:
        self.expect_kept(set(map(int, login.sql("SELECT n FROM ledger").split())), f"{login.host}:{login.port}")
        equal(login.sql("SELECT n FROM total"), str(sum(self.acknowledged)))


def application_at(host: str, port: int) -> Login:
    return Login(MYSQL, host, port, "app", "app-password")


def start_source(engine: str, work: Path) -> OutsideMySQL:
    """A server with TLS, a master user and a heartbeat table like those of RDS, and the application's database."""
    key, certificate = work / "source.key", work / "source.crt"
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        "/CN=a",
        "-keyout",
        key,
        "-out",
        certificate,
    )
    options = ["--log-bin=binlog", "--binlog-format=ROW", f"--ssl-key={key}", f"--ssl-cert={certificate}"]
    options += ["--default-time-zone=+09:00"]
    # With GTIDs, MySQL's dump takes the global read lock by default. mysql_outside.py has a source without them.
    options += ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"] if engine == "mysql" else []
    return OutsideMySQL(engine, f"{work}/source", options=options)


def fill(source: OutsideMySQL) -> None:
    source.sql(
        "DROP USER mover",
        "CREATE USER admin IDENTIFIED BY 'old-password'",
        f"GRANT {MASTER} ON *.* TO admin WITH GRANT OPTION",
        "CREATE USER app IDENTIFIED BY 'app-password'",
        "GRANT ALL ON shop.* TO app",
        "CREATE TABLE mysql.rds_heartbeat2 (id SERIAL)",
        "CREATE DATABASE shop CHARACTER SET utf8mb4",
        "USE shop",
        *TABLES,
        *objects("dumped"),
    )


def schedule(server: OutsideMySQL, state: str) -> None:
    """Turns the event scheduler on or off, and waits for the events that have begun."""
    server.sql(f"SET GLOBAL event_scheduler = {state}")
    others = "SELECT id FROM information_schema.processlist WHERE db = 'shop' AND user <> 'app'"
    wait_until("no event runs", lambda: not server.sql(others))


def move_with_dump(shell: Shell, source: OutsideMySQL, app: Application, new: Login) -> None:
    with app.writing(application_at("127.0.0.1", source.port)):
        contains(shell.attempt("sql old <<< 'FLUSH TABLES WITH READ LOCK'")[1], "ERROR 1227")
    schedule(source, "OFF")
    shell.follow("Moving with a dump")
    app.verify(new)
    expect_working(new, "dumped")
    for change in ("f = 1.5000001", "t = 'e'", "place = POINT(2, 1)", "bits = NULL"):
        new.sql(f"DELETE FROM kinds; {TABLES[-1]}; UPDATE kinds SET {change} WHERE id = 1")
        contains(shell.attempt("compare old new")[1], "< shop.kinds")
    new.sql(f"DELETE FROM kinds; {TABLES[-1]}")
    expect("shop.kinds" not in shell.attempt("compare old new")[1], "equal tables were reported")
    # The next move needs a new cluster.
    shell.run("scheduler OFF")
    new.sees("SELECT @@event_scheduler", "OFF")
    shell.run("sql new <<< 'DROP DATABASE shop'")


def expect_failed_dumps(shell: Shell, source: OutsideMySQL) -> None:
    """A dump that gets no lock, or that fails while it has the locks, says so and leaves no lock behind."""
    with contextlib.closing(source.connect()) as line:
        line.begin()
        line.query("INSERT INTO shop.dumped_table VALUES ()")
        has_succeeded, output = shell.attempt("live_dump old")
        expect(not has_succeeded and "ERROR 1205" in output, f"the dump did not give up: {output}")
    has_succeeded, output = shell.attempt("(databases=shop,missing; live_dump old)")
    expect(not has_succeeded and "Unknown database" in output, f"the dump did not fail: {output}")


def move_in(shell: Shell, source: OutsideMySQL, app: Application, new: Login, fail_over: Callable[[], None]) -> None:
    section = "Moving with little downtime"
    schedule(source, "ON")
    with app.writing(application_at("127.0.0.1", source.port)):
        shell.follow(section, 2)
        expect_failed_dumps(shell, source)
        app.advance()
        shell.follow(section, 2)
        source.sql("INSERT INTO mysql.rds_heartbeat2 VALUES ()", "USE shop", *objects("replicated"))
        source.sql("CREATE DEFINER = admin@'%' VIEW shop.kept AS SELECT 1")
        source.sql("CREATE DEFINER = absent@localhost VIEW shop.orphan AS SELECT 1")
        shell.waits("arrived old new", "yes")
        fail_over()
        shell.waits("arrived old new", "yes")
        equal(sorted(shell.run("broken new").split(",")), ["shop.orphan", "shop.replicated_event"])
        shell.run("sql new <<< 'USE shop; DROP VIEW orphan; CREATE VIEW orphan AS SELECT 1'")
        shell.run("sql new <<< 'ALTER EVENT shop.replicated_event ENABLE'")
        shell.follow(section, 1)
        # Both checks of the cutover must notice missing commits.
        shell.run("sql new <<< 'CALL mysql.rds_stop_replication'")
        app.advance()
        equal(shell.run("arrived old new"), "no")
        contains(shell.attempt("compare old new")[1], "< shop.ledger")
        shell.run("sql new <<< 'CALL mysql.rds_start_replication'")
        shell.waits("arrived old new", "yes")
        schedule(source, "OFF")
    began = time.monotonic()
    shell.follow(section, 1)
    print(f"  the checks of the cutover into the cluster took {time.monotonic() - began:.1f} s", flush=True)
    shell.follow(section)
    app.verify(new)
    expect_working(new, "dumped", "replicated")
    equal(new.sql("SELECT * FROM kept, orphan").split(), ["1", "1"])


def move_out(shell: Shell, plain: OutsideMySQL, app: Application, new: Login) -> None:
    section, target = "Moving out by replication", application_at("127.0.0.1", plain.port)
    plain.sql("CREATE USER IF NOT EXISTS root@'127.0.0.1'", "GRANT ALL ON *.* TO root@'127.0.0.1' WITH GRANT OPTION")
    plain.sql("ALTER USER root@'127.0.0.1' IDENTIFIED BY 'plain-password'")
    with app.writing(new):
        shell.follow(section, 3)
        for statement in objects("late"):
            shell.run(f"sql new <<'END'\nUSE shop\nDELIMITER //\n{statement}//\nEND")
        shell.waits("arrived new plain", "yes")
        equal(shell.run("broken plain"), "shop.late_event")
        shell.run("sql plain <<< 'ALTER EVENT shop.late_event ENABLE'")
        shell.follow(section, 1)
    began = time.monotonic()
    shell.follow(section)
    print(f"  the cutover out of the cluster took {time.monotonic() - began:.1f} s", flush=True)
    app.verify(target)
    expect_working(target, "dumped", "replicated", "late")


def export(shell: Shell, app: Application) -> None:
    section, target = "Moving out with an export", application_at("127.0.0.1", 3306)
    with Exported(shell.follow(section, 1)):
        shell.follow(section)
        app.verify(target)
        expect_working(target, "dumped", "replicated", "late")


def follow_guide(binary: str, engine: str) -> None:
    with Service(binary) as service, contextlib.ExitStack() as endings:
        source = start_source(engine, service.work)
        endings.callback(source.kill)
        plain = OutsideMySQL(engine, f"{service.work}/plain", options=[])
        endings.callback(plain.kill)
        fill(source)
        addresses = {"old-server 3306": f"127.0.0.1 {source.port}", "plain-server 3306": f"127.0.0.1 {plain.port}"}
        addresses |= {"'old-server', 3306": f"'127.0.0.1', {source.port}", "/srv/": f"{service.work}/"}
        shell = Shell(service, engine, addresses | {"/var/lib/borealis/rds": str(service.directory)})
        endings.callback(shell.close)
        shell.follow("Before you begin")
        shell.follow("Creating the cluster")
        app, new = Application(), application_at(service.cluster("shop")["Endpoint"], 3306)
        equal("MariaDB" in shell.run("sql new <<< 'SELECT version()'"), engine == "mariadb")
        move_with_dump(shell, source, app, new)

        service.add_instance("shop", "shop-2")
        reader, servers = replace(new, host=service.wait("shop")["ReaderEndpoint"]), list[str]()

        def fail_over() -> None:
            run(binary, "chaos", *service.cluster_directories(), "kill-writer")
            wait_until("the writer has changed", lambda: service.members("shop")[0] == "shop-2")
            service.wait("shop")
            reader.sees("SELECT @@read_only", "1")
            servers.append(reader.sql("SELECT @@server_id"))

        move_in(shell, source, app, new, fail_over)
        source.kill()
        move_out(shell, plain, app, new)
        reader.sees("SELECT n FROM total", new.sql("SELECT n FROM total"))
        expect([reader.sql("SELECT @@server_id")] == servers, "the end of the replication has replaced the reader")
        plain.kill()
        export(shell, app)
        if left := [name for name, blocks in shell.sections.items() if blocks]:
            raise Failure(f"these sections have blocks that did not run: {left}")


def mysql(binary: str) -> None:
    follow_guide(binary, "mysql")


def mariadb(binary: str) -> None:
    """The service prefers MySQL, so this scenario hides it, and has to be the last one."""
    for folder in [*Path("/opt").glob("mysql*"), *Path.cwd().glob(".build-mysql-*")]:
        run("mount", "-t", "tmpfs", "none", folder)
    follow_guide(binary, "mariadb")


if __name__ == "__main__":
    isolate()
    run_scenarios(mysql, mariadb)
