"""Plain servers that publish a table to production or subscribe to one, and the SQL that a user runs for them."""

import psycopg
from deployment import CLIENT_ADDRESS, Deployment
from history import require
from sessions import DATABASE, Refusal, Target, query
from support.outside_mysql import OutsideMySQL
from support.outside_postgresql import OutsidePostgreSQL
from support.relay import Proxy

ACCOUNT, PASSWORD = "mover", "secret"
FEED = "CREATE TABLE IF NOT EXISTS feed (n BIGINT PRIMARY KEY)"
# The errors with which a subscriber learns that its slot, its publication or its account is gone.
ENDINGS = ("invalidated", "can no longer get changes", "does not exist", "authentication failed")


def reachable(port: int) -> tuple[str, str]:
    """An address at which the machines of the clusters reach a port of the driver's loopback interface."""
    host, _, relayed = Proxy("127.0.0.1", port, listen=CLIENT_ADDRESS).address.partition(":")
    return host, relayed


class PostgreSQLServer:
    def __init__(self, d: Deployment) -> None:
        # The end of the sequence's namespace ends the server, and its files are removed with those of the clusters.
        self.d, self.server = d, OutsidePostgreSQL()
        self.server.path = self.server.path.rename(d.work / self.server.path.name)
        self.server.__enter__()

    def sql(self, *statements: str) -> list[list[str]]:
        try:
            with psycopg.connect(self.server.connection, autocommit=True) as connection:
                cursor = [connection.execute(statement) for statement in statements][-1]
                return [[str(value) for value in row] for row in cursor] if cursor.description else []
        except psycopg.Error as error:
            raise Refusal(f"the outside server: {error}", True) from None


class PostgreSQLPublisher(PostgreSQLServer):
    def __init__(self, d: Deployment) -> None:
        super().__init__(d)
        self.sql(FEED, "CREATE PUBLICATION feed FOR TABLE feed")
        host, port = reachable(self.server.login.port)
        self.connection = f"{self.server.connection} host={host} port={port}"

    def begin(self, rows: int) -> None:
        self.d.allow_logical_replication()
        query(self.d.master(), FEED, "TRUNCATE feed")
        query(self.d.master(), f"CREATE SUBSCRIPTION feed CONNECTION '{self.connection}' PUBLICATION feed")

    def switch(self, is_on: bool) -> None:
        query(self.d.master(), f"ALTER SUBSCRIPTION feed {'ENABLE' if is_on else 'DISABLE'}")

    def is_on(self) -> bool:
        return query(self.d.master(), "SELECT subenabled FROM pg_subscription WHERE subname = 'feed'") == [["True"]]

    def remove(self) -> None:
        if query(self.d.master(), "SELECT 1 FROM pg_subscription WHERE subname = 'feed'"):
            self.switch(False)
            query(self.d.master(), "ALTER SUBSCRIPTION feed SET (slot_name = NONE)", "DROP SUBSCRIPTION feed")
        self.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")


class PostgreSQLSubscriber(PostgreSQLServer):
    def __init__(self, d: Deployment) -> None:
        super().__init__(d)
        self.sql("CREATE TABLE ledger (n BIGINT, part INT, PRIMARY KEY (n, part))")
        self.logged = 0

    def connection(self, target: Target) -> str:
        host, port = target.address.rsplit(":", 1)
        return f"host={host} port={port} dbname={DATABASE} user={ACCOUNT} password={PASSWORD} sslmode=require"

    def begin(self, target: Target) -> None:
        d, master = self.d, self.d.master()
        d.allow_logical_replication()
        if not query(master, f"SELECT 1 FROM pg_roles WHERE rolname = '{ACCOUNT}'"):
            right = "REPLICATION" if d.master_user == "postgres" else "IN ROLE rds_replication"
            query(master, f"CREATE USER {ACCOUNT} PASSWORD '{PASSWORD}' {right}")
        query(master, f"GRANT CONNECT, CREATE ON DATABASE {DATABASE} TO {ACCOUNT}, {target.user}")
        query(target, f"GRANT SELECT ON ledger TO {ACCOUNT}", "CREATE PUBLICATION ledger FOR TABLE ledger")
        self.sql("TRUNCATE ledger")
        self.sql(f"CREATE SUBSCRIPTION ledger CONNECTION '{self.connection(target)}' PUBLICATION ledger")

    def move(self, target: Target) -> None:
        self.sql(f"ALTER SUBSCRIPTION ledger CONNECTION '{self.connection(target)}'")

    def forget_errors(self) -> None:
        self.logged = len(self.server.log())

    def error(self) -> str | None:
        return next((one for one in ENDINGS if one in self.server.log()[self.logged :]), None)

    def remove(self) -> None:
        if self.sql("SELECT 1 FROM pg_subscription"):
            alter = "ALTER SUBSCRIPTION ledger"
            self.sql(f"{alter} DISABLE", f"{alter} SET (slot_name = NONE)", "DROP SUBSCRIPTION ledger")
        slots = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'ledger'"
        query(self.d.master(), slots)
        if query(self.d.writer(), "SELECT 1 FROM pg_publication WHERE pubname = 'ledger'"):
            query(self.d.writer(), "DROP PUBLICATION ledger")


class PostgreSQLMove(PostgreSQLServer):
    """A plain server whose table `items` is replicated into a new database of production, for `borealis cutover`."""

    def __init__(self, d: Deployment, subscribes: bool = True) -> None:
        super().__init__(d)
        name, login, master = "borealis_cutover", self.server.login, d.master()
        self.sql("CREATE TABLE items (id serial PRIMARY KEY)")
        host, port = master.address.rsplit(":", 1)
        passwords = self.server.path / "pgpass"
        passwords.touch(0o600)
        escaped = master.password.replace("\\", "\\\\").replace(":", "\\:")
        passwords.write_text(f"*:{login.port}:*:*:{login.password}\n*:*:*:*:{escaped}\n")
        self.prefix = ("env", f"--chdir={self.server.path}", f"PGPASSFILE={passwords}")
        self.arguments = ["--source", f"host={login.host} port={login.port} user={login.user} dbname=postgres"]
        self.arguments += ["--target", f"host={host} port={port} user={master.user} dbname=moved"]
        self.subscribes = subscribes
        if not subscribes:
            return
        d.tool("cutover", "prepare", *self.arguments, prefix=self.prefix)
        source = "{} host={} port={}".format(self.server.connection, *reachable(login.port))
        options = " WITH (streaming = off)" if int(self.on_target("SHOW server_version_num")[0][0]) >= 160000 else ""
        self.on_target(f"CREATE SUBSCRIPTION {name} CONNECTION '{source}' PUBLICATION {name}{options}")
        copying = "SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r'"
        d.eventually(lambda: require(not self.on_target(f"SELECT 1 WHERE EXISTS ({copying})"), "tables are copied", ""))

    def on_target(self, *statements: str) -> list[list[str]]:
        return query(self.d.master(), *statements, database="moved")

    def remove(self) -> None:
        if self.subscribes:
            self.on_target(
                "ALTER SUBSCRIPTION borealis_cutover SET (slot_name = NONE)", "DROP SUBSCRIPTION borealis_cutover"
            )
        self.d.eventually(lambda: query(self.d.master(), "DROP DATABASE IF EXISTS moved"))
        self.server.__exit__(None)


class MySQLServer:
    def __init__(self, d: Deployment) -> None:
        self.d, self.server = d, OutsideMySQL(d.engine, f"{d.work}/outside{next(d.writers.numbers)}")
        self.server.sql(f"CREATE DATABASE {DATABASE}")

    def sql(self, *statements: str) -> list[list[str]]:
        return self.server.sql(f"USE {DATABASE}", *statements)


class MySQLPublisher(MySQLServer):
    def __init__(self, d: Deployment) -> None:
        super().__init__(d)
        self.sql(FEED)
        self.host, self.port = reachable(self.server.port)

    def begin(self, rows: int) -> None:
        """Loads the rows that the publisher has, which gets no others meanwhile, and replicates from there."""
        load = [f"INSERT INTO feed VALUES {', '.join(f'({n + 1})' for n in range(rows))}"] * bool(rows)
        source = self.server.source_call().replace(f"'127.0.0.1', {self.server.port}", f"'{self.host}', {self.port}")
        query(self.d.master(), FEED, "DELETE FROM feed", *load, source)
        self.switch(True)

    def switch(self, is_on: bool) -> None:
        query(self.d.master(), f"CALL mysql.rds_{'start' if is_on else 'stop'}_replication")

    def status(self) -> list[list[str]]:
        return query(self.d.master(), "SHOW REPLICA STATUS")

    def is_on(self) -> bool:
        # These are the columns for the I/O thread and the SQL thread.
        return any(row[10:12] != ["No", "No"] for row in self.status())

    def remove(self) -> None:
        if self.status():
            self.switch(False)
            query(self.d.master(), "CALL mysql.rds_reset_external_source")


class MySQLSubscriber(MySQLServer):
    def __init__(self, d: Deployment) -> None:
        super().__init__(d)
        # The clients also drop accounts that this server never had.
        if d.engine == "mysql":
            self.sql(f"CHANGE REPLICATION FILTER REPLICATE_WILD_DO_TABLE = ('{DATABASE}.ledger')")
        else:
            self.sql(f"SET GLOBAL replicate_wild_do_table = '{DATABASE}.ledger'")

    def begin(self, target: Target) -> None:
        rights = "SELECT, RELOAD, PROCESS, LOCK TABLES, SHOW VIEW, TRIGGER, REPLICATION SLAVE, REPLICATION CLIENT"
        account = f"CREATE USER IF NOT EXISTS {ACCOUNT} IDENTIFIED BY '{PASSWORD}'"
        query(self.d.master(), account, f"GRANT {rights} ON *.* TO {ACCOUNT}")
        host, port = target.address.rsplit(":", 1)
        self.server.follow({"host": host, "port": port, "user": ACCOUNT, "password": PASSWORD}, DATABASE)

    def move(self, target: Target) -> None:
        host, port = target.address.rsplit(":", 1)
        self.sql("STOP REPLICA")
        if self.d.engine == "mysql":
            self.sql(f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{host}', SOURCE_PORT = {port}", "START REPLICA")
        else:
            self.sql(f"CHANGE MASTER TO MASTER_HOST = '{host}', MASTER_PORT = {port}", "START REPLICA")

    def forget_errors(self) -> None:
        """The server itself forgets an error when its replication runs again."""

    def error(self) -> str | None:
        return self.server.error() or ("access denied" if self.server.status().get("Last_IO_Errno") == 1045 else None)

    def remove(self) -> None:
        self.sql("STOP REPLICA")
