"""A plain MySQL or MariaDB server on loopback, which replicates from a cluster or to one."""

import contextlib
import glob
import os
import re
import shutil
import subprocess
from typing import Any

import pymysql
from support.checks import expect
from support.system import free_port, run
from support.waiting import PATIENCE, wait_until


def program(engine: str, name: str) -> str:
    """The path of a program of the engine. MariaDB installs links with MySQL's names, which do not count as MySQL."""
    folders = os.environ["PATH"].split(":") + ["/usr/sbin"] + sorted(glob.glob(f"/opt/{engine}*/bin"), reverse=True)
    for path in filter(os.path.exists, (f"{folder}/{name}" for folder in folders)):
        if engine == "mariadb" or "maria" not in os.path.realpath(path):
            return path
    raise FileNotFoundError(f"{name} is not installed; run Tests/install-dependencies.sh")


def neutral(status: dict[str, Any]) -> dict[str, Any]:
    """Gives the columns of SHOW REPLICA STATUS the names that MySQL uses."""
    return {name.replace("Master", "Source").replace("Slave", "Replica"): value for name, value in status.items()}


class OutsideMySQL:
    """A running server with a binary log, and the account `mover` with the password `secret`.

    Register `kill` in `Fleet.endings`. MySQL has GTIDs only with `has_gtids`, which its replicas of a cluster need.
    With `options`, the server has those instead of any settings for replication. If `directory` has the files of a
    stopped server, that one is started.
    """

    def __init__(
        self, engine: str, directory: str, *, has_gtids: bool = True, options: list[str] | None = None, port: int = 0
    ) -> None:
        self.engine, self.directory, self.port = engine, directory, port or free_port()
        self.process: subprocess.Popen | None = None
        is_new = not os.path.exists(directory)
        os.makedirs(directory, exist_ok=True)
        shared = ["--no-defaults", f"--datadir={directory}/data", "--innodb-use-native-aio=OFF"]
        shared += ["--innodb-doublewrite=OFF", "--innodb-flush-log-at-trx-commit=2", "--innodb-buffer-pool-size=32M"]
        shared += ["--user=root"] if os.geteuid() == 0 else []
        if engine == "mysql":
            shared += ["--innodb-redo-log-capacity=16M", "--performance-schema=OFF"]
            self.command = [program(engine, "mysqld"), *shared, "--mysqlx=OFF", "--sync-binlog=0"]
            self.command += ["--gtid-mode=ON", "--enforce-gtid-consistency=ON"] if has_gtids and options is None else []
            creation = [self.command[0], *shared, "--initialize-insecure"]
        else:
            shared += ["--innodb-log-file-size=16M"]
            self.command = [program(engine, "mariadbd"), *shared]
            creation = [program(engine, "mariadb-install-db"), *shared, "--skip-test-db"]
            creation += ["--auth-root-authentication-method=normal"]
        if is_new:
            run(*creation)
        self.command += [f"--port={self.port}", "--bind-address=127.0.0.1", "--socket=socket", "--skip-name-resolve"]
        replication = [f"--server-id={self.port}", "--log-bin=binlog", "--relay-log=relay", "--binlog-format=ROW"]
        self.command += replication if options is None else options
        self.start()
        if is_new:
            grant = "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover"
            self.sql("SET sql_log_bin = 0", "CREATE USER mover IDENTIFIED BY 'secret'", grant)

    def start(self) -> None:
        with open(f"{self.directory}/log", "a") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def answers() -> bool:
            expect(self.process.poll() is None, f"the outside server has exited; see {self.directory}/log")
            with contextlib.suppress(pymysql.MySQLError):
                return bool(self.sql("SELECT 1"))
            return False

        wait_until("the outside server answers", answers, patience=PATIENCE)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self.directory)

    def connect(self) -> pymysql.Connection:
        socket = f"{self.directory}/data/socket"
        return pymysql.connect(unix_socket=socket, user="root", autocommit=True, read_timeout=PATIENCE)

    def sql(self, *statements: str) -> list[list[str]]:
        """Runs statements as root in one session, and returns the rows of the last one as text."""
        with contextlib.closing(self.connect()) as connection, connection.cursor() as cursor:
            for statement in statements:
                cursor.execute(statement)
            return [[str(value) for value in row] for row in cursor.fetchall()]

    # As the source of a cluster.

    def source_call(self) -> str:
        """The statement that makes this server the source of a cluster, from its current position."""
        account = f"'127.0.0.1', {self.port}, 'mover', 'secret'"
        if self.engine == "mariadb":
            position = self.sql("SELECT @@gtid_binlog_pos")[0][0]
            return f"CALL mysql.rds_set_external_master_gtid({account}, '{position}', 0)"
        file, size, *_ = self.sql("SHOW BINARY LOGS")[-1]
        return f"CALL mysql.rds_set_external_source({account}, '{file}', {size}, 0)"

    def partners(self) -> int:
        """The number of connections that read the binary log."""
        return len(self.sql("SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"))

    # As a replica of a cluster.

    def follow(self, login: dict[str, Any], *databases: str, by_gtid: bool = True) -> None:
        """Loads a dump of databases, and replicates from its position. `login` is that of `support.sessions.login`."""
        is_mysql = self.engine == "mysql"
        self.sql("STOP REPLICA", "RESET REPLICA ALL", *(f"DROP DATABASE IF EXISTS {name}" for name in databases))
        self.sql(
            "RESET MASTER"
            if not is_mysql or self.sql("SELECT @@version")[0][0] < "8.2"
            else "RESET BINARY LOGS AND GTIDS"
        )
        command = [program(self.engine, "mysqldump" if is_mysql else "mariadb-dump"), "--no-defaults", "--protocol=tcp"]
        command += [f"-h{login['host']}", f"-P{login['port']}", f"-u{login['user']}", "--single-transaction"]
        command += ["--source-data=2"] if is_mysql else ["--master-data=2", "--gtid", "--ssl"]
        environment = {**os.environ, "MYSQL_PWD": login["password"]}
        done = subprocess.run([*command, "--databases", *databases], env=environment, capture_output=True, check=False)
        expect(done.returncode == 0, f"the dump has failed: {done.stderr}")
        client = [program(self.engine, self.engine), "--no-defaults", "-uroot", f"-S{self.directory}/data/socket"]
        subprocess.run(client, input=done.stdout, check=True, timeout=PATIENCE)

        text = done.stdout.decode(errors="replace")
        options = [f"HOST = '{login['host']}'", f"PORT = {login['port']}", f"USER = '{login['user']}'", "SSL = 1"]
        options += [f"PASSWORD = '{login['password']}'", "CONNECT_RETRY = 1"] + ["RETRY_COUNT = 100000"] * is_mysql
        if not by_gtid:
            file, offset = re.search(r"_LOG_FILE=('.*?'), \w+=(\d+)", text).groups()
            options += [
                f"LOG_FILE = {file}",
                f"LOG_POS = {offset}",
                "AUTO_POSITION = 0" if is_mysql else "USE_GTID = no",
            ]
        elif is_mysql:
            options += ["AUTO_POSITION = 1"]
        else:
            self.sql(re.search(r"SET GLOBAL gtid_slave_pos='.*?'", text)[0])
            options += ["USE_GTID = slave_pos"]
        change, prefix = ("CHANGE REPLICATION SOURCE TO", "SOURCE") if is_mysql else ("CHANGE MASTER TO", "MASTER")
        self.sql(f"{change} {', '.join(f'{prefix}_{option}' for option in options)}", "START REPLICA")

    def status(self) -> dict[str, Any]:
        """The row of SHOW REPLICA STATUS."""
        with contextlib.closing(self.connect()) as connection, connection.cursor(pymysql.cursors.DictCursor) as cursor:
            cursor.execute("SHOW REPLICA STATUS")
            return neutral(cursor.fetchone() or {})

    def error(self) -> str | None:
        """The error with which replication has stopped, or None while both threads run or try to connect."""
        status = self.status()
        for thread in ("SQL", "IO"):
            if status[f"Replica_{thread}_Running"] == "No" and status[f"Last_{thread}_Errno"]:
                return f"{status[f'Last_{thread}_Errno']}: {status[f'Last_{thread}_Error']}"
        return None
