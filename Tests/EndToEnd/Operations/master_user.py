#!/usr/bin/env python3
"""master_user.py BINARY [SCENARIO...]: what the PostgreSQL master user can do with roles, dumps and extensions."""

import contextlib
import dataclasses
import os
import subprocess
from collections.abc import Callable, Iterator

from api_blue_green import Deployment
from support.checks import equal, expect
from support.login import POSTGRESQL, USER, Login
from support.scenarios import run_scenarios
from support.service import SHOP, SMALL, Service, refused
from support.system import environment
from support.waiting import TIMEOUT, wait_until
from support.workload import connect_as, installation

NEWER = f"{installation('17.10')}/bin"
BASIC = {"rds.logical_replication": "1", "shared_preload_libraries": "pg_stat_statements"}
PARAMETERS = BASIC | {
    "shared_preload_libraries": "pg_stat_statements,pgaudit,pg_cron,pg_partman_bgw",
    "pgaudit.log": "role",
    "cron.database_name": "shop",
    "cron.use_background_workers": "on",
    "pg_partman_bgw.dbname": "shop",
    "pg_partman_bgw.role": USER,
    "pg_partman_bgw.interval": "1",
}
Superuser = Callable[[str], object]


def account(shop: Login, name: str, options: str = "") -> Login:
    shop.sql(f"CREATE USER {name} PASSWORD '{shop.password}' {options}")
    return dataclasses.replace(shop, user=name)


def check_parallel_roles(shop: Login) -> None:
    """Two transactions are open together, so any wait ends in a lock timeout."""
    reader = account(shop, "capture", "IN ROLE rds_replication")
    with connect_as(shop) as first, connect_as(shop) as second:
        for session in (first, second):
            session.execute("SET lock_timeout = '20s'")
            session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        shop.sql("CREATE ROLE later")
        for session, name in ((first, "a"), (second, "b")):
            session.execute(f"CREATE ROLE {name}; CREATE ROLE {name}_all; GRANT {name}_all TO {name}")
            session.execute(f"ALTER ROLE {name} LOGIN")
        first.execute("GRANT rds_replication TO later")
        reader.sql(f"SET lock_timeout = '20s'; ALTER ROLE CURRENT_USER PASSWORD '{shop.password}'")
        for session in (first, second):
            session.execute("COMMIT")
    holders = "SELECT rolname FROM pg_roles WHERE rolreplication AND rolname IN ('b', 'later', 'capture') ORDER BY 1"
    equal(shop.sql(f"GRANT later TO b; {holders}").split(), ["b", "capture", "later"])
    equal(shop.sql(f"DROP ROLE later; {holders}"), "capture")
    equal(shop.sql(f"REVOKE rds_replication FROM capture; {holders}"), "")


OLD_ROLES = "CREATE USER app; CREATE ROLE readers; CREATE USER leaver IN ROLE readers, rds_iam, pg_monitor"


def check_old_roles(shop: Login) -> None:
    """The master user manages `OLD_ROLES`, on which it has no ADMIN OPTION after an upgrade."""
    shop.sql("ALTER ROLE app PASSWORD 'new'; ALTER ROLE leaver NOLOGIN; COMMENT ON ROLE app IS '-'")
    shop.sql("GRANT readers TO app, CURRENT_USER; ALTER ROLE app SET work_mem = '7MB'; CREATE ROLE c IN ROLE readers")
    app = dataclasses.replace(shop, user="app", password="new")
    for stored, effective in (("readers", "readers"), ("rdsadmin", "app"), ("DEFAULT", "app")):
        equal(shop.sql(f"ALTER ROLE app SET role = {stored}; SELECT user"), USER)
        equal(app.sql("RESET ROLE; SELECT user, current_setting('work_mem')"), f"{effective}|7MB")
    equal(shop.sql("SELECT pg_has_role('readers', 'USAGE'), pg_has_role('c', 'readers', 'USAGE')"), "t|t")
    shop.sql("REVOKE readers, rds_iam, pg_monitor FROM leaver")
    equal(shop.sql("SELECT count(*) FROM pg_auth_members WHERE member = 'leaver'::regrole"), "0")
    shop.sql(f"ALTER ROLE leaver RENAME TO gone; DROP ROLE gone; GRANT app TO {USER} WITH ADMIN OPTION")
    shop.sql("CREATE ROLE tokens; GRANT tokens TO c; GRANT rds_iam TO tokens")
    equal(shop.sql("SELECT pg_has_role('rds_iam', 'MEMBER'), pg_has_role('c', 'rds_iam', 'USAGE')"), "f|t")


def check_role_limits(shop: Login, superuser: Superuser) -> None:
    superuser("CREATE ROLE exporter IN ROLE pg_write_server_files")
    statements = [
        *(f"ALTER ROLE readers {option}" for option in ("SUPERUSER", "REPLICATION")),
        *(f"ALTER ROLE rdsadmin {change}" for change in ("PASSWORD 'x'", "RENAME TO x", "SET app.x = 1")),
        "CREATE ROLE x IN ROLE readers, rdsadmin",
        "CREATE ROLE x ROLE rdsadmin",
        "GRANT rds_iam TO rdsadmin",
        "GRANT readers, pg_read_server_files TO app",
        "DROP ROLE readers, rdsadmin",
        "ALTER ROLE ALL SET log_statement = 'all'",
        "SET SESSION AUTHORIZATION rdsadmin",
    ]
    if int(shop.sql("SHOW server_version_num")) >= 160000:
        statements += ["GRANT exporter TO app", "ALTER ROLE exporter LOGIN", "DROP ROLE rds_iam"]
    for statement in statements:
        error = shop.attempt(statement).stderr
        expect("permission denied" in error or "must be superuser" in error, f"`{statement}` gave: {error}")
    account(shop, "plain").denied("ALTER ROLE app NOLOGIN", "permission denied")
    password = "ALTER ROLE CURRENT_USER PASSWORD 'changed'"
    second = account(shop, "deputy", "CREATEROLE IN ROLE rds_superuser")
    second.sql(password)
    dataclasses.replace(second, password="changed").sql("SELECT")


def check_settings(shop: Login) -> None:
    tenant = account(shop, "tenant")
    values = {"log_statement": "all", "log_min_duration_statement": "5ms", "temp_file_limit": "1GB"}
    for name, value in (values | {"hnsw.ef_search": "80", "app.tenant": "7"}).items():
        for target in ("ROLE tenant", "DATABASE shop"):
            shop.sql(f"ALTER {target} SET {name} = '{value}'")
            equal(tenant.sql(f"SHOW {name}"), value)
            shop.sql(f"ALTER {target} RESET {name}")
    for name in ("session_preload_libraries", "plperl.on_plperl_init", '"Basic_Archive.archive_directory"'):
        for target in ("ROLE tenant", "DATABASE shop"):
            shop.denied(f"ALTER {target} SET {name} = 'x'", "permission denied")
    shop.denied("ALTER DATABASE template1 SET log_statement = 'all'", "must be owner")
    tenant.denied("ALTER ROLE tenant SET log_statement = 'none'", "permission denied")
    equal(tenant.sql("SHOW rds.logical_replication"), "on")


def check_verifiers(shop: Login) -> None:
    shop.sql("CREATE EXTENSION pg_stat_statements; CREATE EXTENSION dblink")
    for statement in (
        "TABLE pg_authid",
        "TABLE pg_shadow",
        "COPY pg_authid TO STDOUT",
        "CREATE VIEW v AS TABLE pg_shadow; TABLE v",
        "SELECT table_to_xml('pg_authid', true, true, '')",
        "SELECT dblink_build_sql_insert('pg_authid', '1', 1, '{10}', '{10}')",
    ):
        shop.denied(statement, "permission denied")
    if toast := shop.sql("SELECT to_regclass('pg_toast.pg_toast_1260')"):
        shop.denied(f"TABLE {toast}", "permission denied")
    shop.sql("TABLE pg_roles; TABLE pg_user; TABLE pg_group; TABLE pg_stat_activity; TABLE information_schema.tables")
    equal(shop.sql("SELECT count(*) FROM pg_stat_statements WHERE query ~ 'PASSWORD '''"), "0")
    for command in ("BASE_BACKUP", " START_REPLICATION 0/0", 'START_REPLICATION SLOT "a LOGICAL" 0/0'):
        expect("denied for physical" in shop.attempt(command, "replication=database").stderr, command)
    for slot in ("absent", '"absent"'):
        done = shop.attempt(f"START_REPLICATION SLOT {slot} LOGICAL 0/0", "replication=database")
        expect("does not exist" in done.stderr, done)


def check_statistics(home: Login, superuser: Superuser) -> None:
    superuser("ANALYZE pg_authid")
    columns = home.sql("SELECT attname FROM pg_stats WHERE tablename = 'pg_authid'").split()
    expect("rolname" in columns and "rolpassword" not in columns, columns)


def client(login: Login, *command: str, data: bytes = b"") -> bytes:
    target = f"host={login.host} port={login.port} user={login.user} dbname={login.database}"
    environment = {"PATH": os.environ["PATH"], "PGPASSWORD": login.password}
    done = subprocess.run([*command, "-d", target], input=data, env=environment, capture_output=True, timeout=TIMEOUT)
    expect(done.returncode == 0, done.stderr)
    return done.stdout


def check_dump(home: Login) -> None:
    extensions = ("pg_stat_statements", "postgres_fdw", "aurora_stat_utils")
    home.sql(";".join(f"CREATE EXTENSION IF NOT EXISTS {name}" for name in extensions))
    home.sql("GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO app")
    expect(b"CREATE ROLE app;" in client(home, "pg_dumpall", "--globals-only", "--no-role-passwords"), "no role")
    dump = client(home, "pg_dump", "-Fc")
    home.sql(f"DROP EXTENSION {', '.join(extensions)}")
    client(home, "pg_restore", "--single-transaction", data=dump)
    equal(home.sql("SELECT has_foreign_data_wrapper_privilege('app', 'postgres_fdw', 'USAGE')"), "t")
    equal(home.sql("SET SESSION AUTHORIZATION rds_superuser; RESET SESSION AUTHORIZATION; SELECT user"), USER)


def check_extensions(shop: Login) -> None:
    for name in shop.sql("SHOW rds.extensions").split(", "):
        # PostGIS refuses to be created while pgaudit logs anything. master_data.py tests it.
        if not name.startswith("postgis"):
            shop.sql(f"CREATE EXTENSION IF NOT EXISTS {name} CASCADE")
    shop.denied("CREATE EXTENSION pg_cron VERSION '1.0'", "default version")
    shop.sql("SELECT pg_create_logical_replication_slot('changes', 'wal2json')")
    shop.sql("CREATE TABLE runs AS SELECT 'first'::name AS who")
    expect('"first"' in shop.sql("SELECT data FROM pg_logical_slot_get_changes('changes', NULL, NULL)"), "no change")
    worker = account(shop, "worker")
    for value, effective in (("read", "read,role"), ("-all", "-all,role"), (" ", "none,role")):
        shop.sql(f"ALTER ROLE {USER} SET pgaudit.log = '{value}'")
        equal(shop.sql("SHOW pgaudit.log"), effective)

    equal(shop.sql("SELECT relowner::regrole FROM pg_class WHERE relname = 'part_config'"), USER)
    shop.sql("CREATE TABLE events (n int NOT NULL) PARTITION BY RANGE (n)")
    shop.sql("SELECT create_parent('public.events', 'n', 'native', '10'); INSERT INTO events VALUES (45)")
    shop.sees("SELECT to_regclass('events_p80')", "events_p80")

    shop.sql("GRANT USAGE ON SCHEMA cron TO worker; GRANT INSERT ON runs TO worker")
    shop.sql("ALTER ROLE worker BYPASSRLS")
    for name in ("own", "privileged"):
        worker.sql(f"SELECT cron.schedule('{name}', '* * * * *', 'INSERT INTO runs VALUES (session_user)')")
    shop.sql("UPDATE cron.job SET username = 'rdsadmin' WHERE jobname = 'privileged'")
    worker.denied("UPDATE cron.job SET username = 'rdsadmin'", "permission denied")
    shop.sql("ALTER ROLE worker NOBYPASSRLS")
    equal(worker.sql("SELECT jobname FROM cron.job"), "own")
    trigger = "BEFORE UPDATE ON cron.job_run_details EXECUTE FUNCTION suppress_redundant_updates_trigger()"
    shop.denied(f"CREATE TRIGGER t {trigger}", "permission denied")
    shop.sql(
        "CREATE FUNCTION wrong(int8, int8) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RAISE 'was called'; END $$; "
        "CREATE OPERATOR public.= (FUNCTION = wrong, LEFTARG = int8, RIGHTARG = int8); "
        "SET search_path = public, pg_catalog; SELECT cron.alter_job(cron.schedule('0 0 1 1 *', ''), active := false)"
    )
    outcomes = "SELECT DISTINCT username, status FROM cron.job_run_details WHERE status ~ 'failed|succeeded' ORDER BY 1"
    shop.sees(outcomes, "rdsadmin|failed\nworker|succeeded")
    equal(shop.sql("SELECT DISTINCT who FROM runs ORDER BY 1").split(), ["first", "worker"])
    shop.sql("ALTER ROLE CURRENT_USER BYPASSRLS")
    dump = client(shop, "pg_dump", "-Fc", "-e", "pg_cron", "-n", "cron")
    shop.sql("DROP EXTENSION pg_cron")
    client(shop, "pg_restore", "--single-transaction", data=dump)
    equal(worker.sql("SELECT jobname FROM cron.job"), "own")


def check_privileges(shop: Login, superuser: Superuser) -> None:
    home = dataclasses.replace(shop, database="postgres")
    check_parallel_roles(shop)
    superuser(f"DO $$ BEGIN {OLD_ROLES}; END $$")
    check_old_roles(shop)
    check_role_limits(shop, superuser)
    check_settings(shop)
    check_verifiers(shop)
    check_statistics(home, superuser)
    check_dump(home)


def create(service: Service, version: str, values: dict[str, str]) -> Login:
    group = {"DBClusterParameterGroupName": "tuned"}
    service.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=POSTGRESQL + version, Description="-")
    listed = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for k, v in values.items()]
    service.rds.modify_db_cluster_parameter_group(**group, Parameters=listed)
    for name in ("cron.host", "pg_partman_bgw.role"):
        wrong = listed[0] | {"ParameterName": name, "ParameterValue": "rdsadmin"}
        refused("InvalidParameterValue", service.rds.modify_db_cluster_parameter_group, **group, Parameters=[wrong])
    return service.create("shop", EngineVersion=version, **group)


def superuser_of(service: Service) -> Superuser:
    command = [service.binary, "sql", "--cluster", *service.cluster_directories()]
    return lambda sql: subprocess.run([*command, sql], stdout=subprocess.DEVNULL, check=True, timeout=TIMEOUT)


def privileges(service: Service) -> None:
    check_privileges(create(service, "15", BASIC), superuser_of(service))


def newer_privileges(service: Service) -> None:
    with environment(PATH=f"{NEWER}:{os.environ['PATH']}"):
        check_privileges(create(service, "17", BASIC), superuser_of(service))


def extensions(service: Service) -> None:
    shop = create(service, "15", PARAMETERS)
    # The worker of pg_partman can pause for ten minutes if it has started before its role existed.
    start = shop.sql("SELECT pg_postmaster_start_time()")
    service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
    shop.sees(f"SELECT pg_postmaster_start_time() > '{start}'", "t")
    service.wait("shop")
    check_extensions(shop)
    Deployment(service).reaches("INVALID_CONFIGURATION", "jobs of pg_cron")


def allowed_extensions(service: Service) -> None:
    """The operator allows an untrusted extension and a module's parameter, which the master user cannot do."""
    shop, setting = create(service, "15", BASIC), "borealis.allowed_extensions"

    def modify(**values: str) -> None:
        listed = [{"ParameterName": k, "ParameterValue": v, "ApplyMethod": "immediate"} for k, v in values.items()]
        service.rds.modify_db_cluster_parameter_group(DBClusterParameterGroupName="tuned", Parameters=listed)

    def restart(*options: str) -> None:
        service.options = (*SMALL, *options)
        service.restart()

    raster = {"postgis.gdal_enabled_drivers": "PNG"}
    shop.denied("CREATE EXTENSION insert_username", "permission denied")
    expect("--allow-parameter" in refused("InvalidParameterValue", modify, **raster), "no remedy is named")
    restart("--allow-extension=insert_username", "--allow-parameter=postgis.gdal_enabled_drivers")
    wait_until("the service warns", lambda: "can make them superusers" in service.log())
    shop.sees("SELECT current_setting('rds.extensions') LIKE '%insert_username%'", "t")
    shop.sql("CREATE EXTENSION insert_username; CREATE TABLE t (who text)")
    shop.sql("CREATE TRIGGER who BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION insert_username(who)")
    equal(shop.sql("INSERT INTO t VALUES (''); SELECT who FROM t"), USER)
    modify(**raster)
    shop.sees("SELECT current_setting('postgis.gdal_enabled_drivers', true)", "PNG")
    for name in ("postgis.enable_outdb_rasters", setting):
        refused("InvalidParameterValue", modify, **{name: "on"})
    shop.denied("CREATE EXTENSION autoinc", "permission denied")
    shop.denied(f"SET {setting} = autoinc", "cannot be changed")
    shop.denied(f"ALTER DATABASE shop SET {setting} = autoinc", "cannot be changed")
    restart()
    shop.sees(f"SHOW {setting}", "")
    shop.sql("DROP EXTENSION insert_username CASCADE")
    shop.denied("CREATE EXTENSION insert_username", "permission denied")


def earlier_release(service: Service) -> None:
    """The catalogs are put into the state that earlier releases left, which the next start corrects."""
    home = dataclasses.replace(service.create("shop", EngineVersion="15"), database="postgres")
    home.sql("CREATE EXTENSION postgres_fdw; CREATE ROLE app")
    superuser = superuser_of(service)
    superuser("DELETE FROM pg_init_privs WHERE privtype = 'e'")
    superuser("ANALYZE pg_authid")
    superuser("UPDATE pg_statistic SET staattnum = 11 WHERE starelid = 'pg_authid'::regclass AND staattnum = 12")
    superuser("DROP FUNCTION borealis_record_grants")
    service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
    home.sees("SELECT count(to_regproc('borealis_record_grants'))", "1")
    service.wait("shop")
    equal(home.sql("SELECT count(*) FROM pg_stats WHERE attname = 'rolpassword'"), "0")
    check_dump(home)


def check_older_version(service: Service, version: str) -> Login:
    """These versions give the master user no further privileges, but have the same guards."""
    service.environment["PATH"] += f":{installation(version)}/bin"
    service.restart()
    shop = service.create("shop", EngineVersion=version.split(".")[0])
    for statement in ("TABLE pg_authid", "TABLE pg_shadow", "COPY pg_authid TO STDOUT", "GRANT rds_iam TO rdsadmin"):
        shop.denied(statement, "permission denied")
    equal(shop.sql("CREATE USER app IN ROLE rds_iam; SHOW rds.extensions"), "aurora_stat_utils")
    return dataclasses.replace(shop, database="postgres")


def version_13(service: Service) -> None:
    check_older_version(service, "13.23").denied("TABLE pg_statistic", "permission denied")


def version_14(service: Service) -> None:
    """The next start removes the verifiers that release 0.5.0 has left in the statistics."""
    home, superuser = check_older_version(service, "14.23"), superuser_of(service)
    check_statistics(home, superuser)
    superuser("UPDATE pg_statistic SET staattnum = 11 WHERE starelid = 'pg_authid'::regclass AND staattnum = 2")
    verifiers = "SELECT count(*) FROM pg_stats WHERE attname = 'rolpassword'"
    equal(home.sql(verifiers), "1")
    service.rds.reboot_db_instance(DBInstanceIdentifier="shop-1")
    home.sees(verifiers, "0")


def upgrade(service: Service) -> None:
    shop = service.create("shop", EngineVersion="15", EnableIAMDatabaseAuthentication=True)
    shop.sql(f"{OLD_ROLES}; CREATE EXTENSION aurora_stat_utils; CREATE EXTENSION postgres_fdw")
    service.rds.modify_db_cluster(**SHOP, EngineVersion="17", AllowMajorVersionUpgrade=True, ApplyImmediately=True)
    wait_until("the cluster is upgraded", lambda: service.wait("shop")["EngineVersion"].startswith("17"))
    check_old_roles(shop)


@contextlib.contextmanager
def service_with_versions(binary: str) -> Iterator[Service]:
    with environment(PATH=f"{os.environ['PATH']}:{NEWER}"), Service(binary, *SMALL, "--memory", "4GiB") as service:
        yield service


if __name__ == "__main__":
    scenarios = privileges, newer_privileges, version_13, version_14, extensions, earlier_release, upgrade
    run_scenarios(*scenarios, allowed_extensions, setup=service_with_versions)
