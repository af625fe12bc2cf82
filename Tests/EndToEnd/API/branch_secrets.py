#!/usr/bin/env python3
"""Searches branches of a running, a paused and a stopped parent for its passwords, in all that their users can read.

Usage: branch_secrets.py BINARY [SCENARIO...]
"""

import base64
import hashlib
import hmac
import re
import subprocess
from collections.abc import Callable
from dataclasses import replace

from support.branches import branch, create_branch, create_group, without_mysql
from support.checks import equal, expect
from support.login import MYSQL, POSTGRESQL, Login
from support.machines import isolate
from support.scenarios import run_scenarios
from support.service import SHOP, Service
from support.waiting import wait_until

MARK = "Marked-"
SERVERLESS = {"MinCapacity": 0, "MaxCapacity": 2, "SecondsUntilAutoPause": 3600}
# Returns all rows of all relations that the user can read, including the catalogs and the statistics.
POSTGRESQL_DUMP = """
    CREATE FUNCTION pg_temp.dump() RETURNS SETOF text LANGUAGE plpgsql AS $$
    DECLARE name regclass;
    BEGIN
      FOR name IN SELECT oid FROM pg_class WHERE relkind IN ('r', 'v', 'm', 't') LOOP
        BEGIN RETURN QUERY EXECUTE format('SELECT %L || t::text FROM %s t', name || ': ', name);
        EXCEPTION WHEN OTHERS THEN END;
      END LOOP;
    END $$;
    SELECT pg_temp.dump()
"""


def read_postgresql(login: Login) -> str:
    databases = login.sql("SELECT datname FROM pg_database WHERE datallowconn").split()
    return "\n".join(replace(login, database=name).attempt(POSTGRESQL_DUMP).stdout for name in databases)


def read_mysql(login: Login) -> str:
    tables = login.sql("SELECT concat('`', table_schema, '`.`', table_name, '`') FROM information_schema.tables")
    statements = [f"SELECT '{name}', t.* FROM {name} t" for name in tables.splitlines()]
    logs = [line.split()[0] for line in login.sql("SHOW BINARY LOGS").splitlines()]
    statements += [f"SHOW BINLOG EVENTS IN '{name}'" for name in logs]
    statements += ["SHOW RELAYLOG EVENTS", "SHOW REPLICA STATUS", "SHOW ENGINE INNODB STATUS"]
    command = ["mariadb", "--no-defaults", "--protocol=tcp", "-BN", "--force", f"-h{login.host}", f"-P{login.port}"]
    done = subprocess.run(
        [*command, f"-u{login.user}", f"-p{login.password}"],
        input=";\n".join(statements).encode(),
        capture_output=True,
        check=False,
    )
    return done.stdout.decode(errors="replace")


def read_api(service: Service, name: str) -> str:
    instance = {"DBInstanceIdentifier": f"{name}-1"}
    parts = [str(service.cluster(name)), *service.events(SourceIdentifier=name, SourceType="db-cluster")]
    for log in service.rds.describe_db_log_files(**instance)["DescribeDBLogFiles"]:
        pages = service.rds.get_paginator("download_db_log_file_portion")
        parts += [page.get("LogFileData", "") for page in pages.paginate(**instance, LogFileName=log["LogFileName"])]
    return "\n".join(parts)


def has_marked_verifier(line: str) -> bool:
    """Whether a line has a SCRAM verifier of a role of the parent, as opposed to the branch's own."""
    for rounds, salt, stored in re.findall(r"SCRAM-SHA-256\$(\d+):([\w+/=]+)\$([\w+/=]+):", line):
        for name in "master", "role", "block":
            key = hashlib.pbkdf2_hmac("sha256", f"{MARK}{name}".encode(), base64.b64decode(salt), int(rounds))
            if hashlib.sha256(hmac.digest(key, b"Client Key", "sha256")).digest() == base64.b64decode(stored):
                return True
    return False


def leaks(text: str, secrets: list[str]) -> list[str]:
    """Returns the lines that have a secret, as text or in hexadecimal digits."""
    pattern = re.compile("|".join(re.escape(form) for one in secrets for form in (one, one.encode().hex())), re.I)
    return [line[:300] for line in text.splitlines() if pattern.search(line) or has_marked_verifier(line)]


def search_branches(service: Service, parent: Login, read: Callable[[Login], str], secrets: list[str]) -> None:
    expect(leaks(read(parent), secrets), "the search finds nothing in the parent")
    directory = service.directory / "clusters" / service.cluster("shop")["DbClusterResourceId"]

    def pause() -> None:
        scaling = SERVERLESS | {"SecondsUntilAutoPause": 2}
        service.rds.modify_db_cluster(**SHOP, ServerlessV2ScalingConfiguration=scaling, ApplyImmediately=True)

        def has_server() -> bool:
            commands = [" ".join(words) for words in service.processes().values()]
            return any(str(directory) in one and re.search("bin/(postgres|mysqld|mariadbd)", one) for one in commands)

        wait_until("the parent is paused", lambda: not has_server())

    def stop() -> None:
        service.rds.stop_db_cluster(**SHOP)
        service.wait("shop", "stopped")

    found = {}
    for name, prepare in ("running", lambda: None), ("paused", pause), ("stopped", stop):
        prepare()
        text = read(create_branch(service, "shop", name))
        expect("visible row" in text, f"the search does not read the tables of {name}")
        found[name] = leaks(text + read_api(service, name), secrets)
        branch(service, "delete", name)
    equal(found, {"running": [], "paused": [], "stopped": []})


def create_parent(service: Service, engine: str, parameters: dict[str, str]) -> Login:
    group = create_group(service, engine, parameters)
    password = f"{MARK}master"
    login = service.create(
        "shop", engine, MasterUserPassword=password, ServerlessV2ScalingConfiguration=SERVERLESS, **group
    )
    login = replace(login, password=password)
    login.sql("CREATE TABLE notes (note varchar(20) PRIMARY KEY); INSERT INTO notes VALUES ('visible row')")
    return login


def postgresql(binary: str) -> None:
    with Service(binary) as service:
        values = {"shared_preload_libraries": "pg_stat_statements,pg_cron", "cron.database_name": "shop"}
        parent = create_parent(service, POSTGRESQL, values | {"log_statement": "all"})
        job = f"$$SELECT dblink_exec('host=127.0.0.1 port=1 password={MARK}job', 'SELECT')$$"
        for statement in (
            "CREATE EXTENSION pg_stat_statements; CREATE EXTENSION postgres_fdw; CREATE EXTENSION pg_cron",
            f"CREATE ROLE app LOGIN PASSWORD '{MARK}role'",
            f"DO $$ BEGIN CREATE ROLE other LOGIN PASSWORD '{MARK}block'; END $$",
            "CREATE SERVER billing FOREIGN DATA WRAPPER postgres_fdw",
            f"CREATE USER MAPPING FOR master SERVER billing OPTIONS (user 'u', password '{MARK}mapping')",
            f"ALTER USER MAPPING FOR master SERVER billing OPTIONS (SET password '{MARK}changed')",
            f"CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1 port=1 password={MARK}feed' PUBLICATION p "
            "WITH (connect = false)",
            f"SET app.password = '{MARK}setting'",
            f"SELECT cron.schedule('0 0 1 1 *', {job}) FROM generate_series(1, 60)",
        ):
            parent.sql(statement)
        # The module still records this statement, so its file has a password after a shutdown.
        equal(parent.sql(f"SELECT left(query, 3) FROM pg_stat_statements WHERE query LIKE '%{MARK}%'"), "SET")
        analyzed = "SELECT last_autoanalyze IS NOT NULL FROM pg_stat_all_tables WHERE relid = 'cron.job'::regclass"
        parent.sees(analyzed, "t")
        search_branches(service, parent, read_postgresql, [MARK])


def mysql(binary: str) -> None:
    with Service(binary) as service:
        parent = create_parent(service, MYSQL, {"performance_schema": "ON", "long_query_time": "0"})
        is_mariadb = "MariaDB" in parent.sql("SELECT version()")
        source = f"'127.0.0.1', 1, 'replica', '{MARK}source'"
        call = f"master_gtid({source}, '0-1-1', 0)" if is_mariadb else f"source({source}, 'log.000001', 4, 0)"
        parent.sql(f"CREATE USER app IDENTIFIED BY '{MARK}first'; ALTER USER app IDENTIFIED BY '{MARK}user'")
        parent.sql(f"CREATE EVENT job ON SCHEDULE AT NOW() + INTERVAL 1 DAY DO SELECT '{MARK}event'")
        parent.sql(f"CALL mysql.rds_set_external_{call}")
        # The master user may lack the privileges for these, which then cannot leave anything behind either.
        for statement in (
            f"CREATE SERVER billing FOREIGN DATA WRAPPER mysql OPTIONS (HOST 'billing', PASSWORD '{MARK}server')",
            f"ALTER USER app IDENTIFIED BY '{MARK}second' RETAIN CURRENT PASSWORD",
            "ANALYZE TABLE mysql.servers, mysql.global_priv, mysql.event PERSISTENT FOR ALL",
            "ANALYZE TABLE mysql.user UPDATE HISTOGRAM ON authentication_string",
            "ANALYZE TABLE mysql.servers UPDATE HISTOGRAM ON password",
        ):
            parent.attempt(statement)
        names = ("master", "first", "user")
        hashes = [hashlib.sha1(hashlib.sha1(f"{MARK}{name}".encode()).digest()).hexdigest() for name in names]
        # MySQL shows the values of a histogram in Base64, in which the last one is the beginning of a password hash.
        search_branches(service, parent, read_mysql, [MARK, *hashes, "TWFya2Vk", "JEEkMDA1J"])


def mariadb(binary: str) -> None:
    with without_mysql():
        mysql(binary)


if __name__ == "__main__":
    isolate()
    run_scenarios(postgresql, mysql, mariadb)
