#!/usr/bin/env python3
"""master_data.py BINARY [SCENARIO...]: the PostgreSQL master user moves data without becoming a superuser."""

import contextlib
import dataclasses
import os
from collections.abc import Callable, Iterator

from master_user import account, client, create
from support.checks import contains, equal, expect
from support.login import USER, Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.service import SMALL, Service
from support.system import environment
from support.waiting import wait_until
from support.workload import installation

VERSIONS = {13: "13.23", 14: "14.23", 15: "15.18", 16: "16.14", 17: "17.10", 18: "18.6"}
TENANTS = """
CREATE TABLE tenants (name text); INSERT INTO tenants VALUES ('first'), ('second');
CREATE POLICY own ON tenants USING (name = current_setting('app.tenant', true));
ALTER TABLE tenants ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY
"""
APPLICATION_ROLES = """
CREATE ROLE app_reports BYPASSRLS; CREATE USER app_web PASSWORD 'web' CONNECTION LIMIT 7 IN ROLE app_reports;
CREATE USER app_owner CREATEDB; GRANT app_web TO app_owner WITH ADMIN OPTION; ALTER ROLE app_web SET work_mem = '7MB'
"""
ROLES = """
SELECT rolname, rolsuper, rolbypassrls, rolcanlogin, rolcreatedb, rolconnlimit, rolconfig,
  ARRAY(SELECT (member::regrole, admin_option) FROM pg_auth_members
    WHERE roleid = r.oid AND member::regrole::text ~ '^app_')
FROM pg_roles r WHERE rolname ~ '^app_' ORDER BY 1
"""


def check_row_security(shop: Login) -> None:
    shop.sql(TENANTS)
    # An application that logs in as the master user stays subject to its policies until the user asks otherwise.
    equal(shop.sql("SELECT count(*) FROM tenants"), "0")
    shop.sql("ALTER ROLE CURRENT_USER BYPASSRLS")
    dump = client(shop, "pg_dump", "-Fc", "-t", "tenants")
    shop.sql("DROP TABLE tenants")
    client(shop, "pg_restore", "--single-transaction", data=dump)
    equal(shop.sql("SELECT count(*) FROM tenants"), "2")
    equal(shop.sql("ALTER ROLE CURRENT_USER NOBYPASSRLS; SELECT count(*) FROM tenants"), "0")

    backup = account(shop, "backup", "BYPASSRLS")
    shop.sql("GRANT SELECT ON tenants TO backup")
    contains(client(backup, "pg_dump", "-t", "tenants").decode(), "first\nsecond\n")
    backup.denied("TABLE pg_authid", "permission denied")
    creator = account(shop, "creator", "CREATEROLE")
    for login, statement in (
        (creator, "CREATE ROLE x BYPASSRLS"),
        (creator, "ALTER ROLE CURRENT_USER BYPASSRLS"),
        (account(shop, "member", "IN ROLE rds_superuser"), "ALTER ROLE CURRENT_USER BYPASSRLS"),
        (shop, "CREATE ROLE x BYPASSRLS SUPERUSER"),
        (shop, "ALTER ROLE backup BYPASSRLS SUPERUSER"),
        (shop, "ALTER ROLE rdsadmin NOSUPERUSER"),
        (shop, "ALTER ROLE rdsadmin NOBYPASSRLS"),
        (shop, "ALTER ROLE rds_iam BYPASSRLS"),
        (shop, "GRANT rdsadmin TO backup GRANTED BY rdsadmin"),
    ):
        error = login.attempt(statement).stderr
        expect("permission denied" in error or "must be superuser" in error, f"`{statement}` gave: {error}")
    expect(shop.attempt("ALTER ROLE backup NOSUPERUSER SUPERUSER").returncode != 0, "a role has become a superuser")


def check_roles(shop: Login, source: OutsidePostgreSQL) -> None:
    source.sql(APPLICATION_ROLES)
    lines = client(source.login, "pg_dumpall", "--roles-only").splitlines(keepends=True)
    dump = b"".join(line for line in lines if b" ROLE postgres" not in line)
    contains(dump.decode(), "NOSUPERUSER", " BYPASSRLS", "GRANTED BY postgres")
    client(shop, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", data=dump)
    equal(shop.sql(ROLES), source.sql(ROLES))
    equal(dataclasses.replace(shop, user="app_web", password="web").sql("SHOW work_mem"), "7MB")


def has_worker(shop: Login) -> bool:
    return shop.sql("SELECT count(pid) FROM pg_stat_subscription") != "0"


def check_subscription(shop: Login, source: OutsidePostgreSQL, version: int) -> None:
    for login in (shop, source):
        login.sql("CREATE TABLE t (n int PRIMARY KEY); CREATE TABLE later (n int PRIMARY KEY)")
    source.sql("INSERT INTO t VALUES (1); INSERT INTO later VALUES (1); CREATE PUBLICATION feed FOR TABLE t")
    shop.sql(
        "CREATE TABLE runs (who name); CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS "
        "$$ BEGIN INSERT INTO public.runs VALUES (current_user), (session_user); RETURN NEW; END $$; "
        "CREATE TRIGGER note BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION note(); "
        "ALTER TABLE t ENABLE ALWAYS TRIGGER note"
    )
    shop.sql(f"CREATE SUBSCRIPTION feed CONNECTION '{source.connection}' PUBLICATION feed")
    rows = "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t"
    shop.sees(rows, "1")
    source.sql("ALTER PUBLICATION feed ADD TABLE later")
    shop.sql(f"ALTER SUBSCRIPTION feed CONNECTION '{source.connection} connect_timeout=60'")
    shop.sql("ALTER SUBSCRIPTION feed REFRESH PUBLICATION")
    shop.sees("SELECT count(*) FROM later", "1")
    shop.sees("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel", "t")

    def miss(number: int) -> tuple[str, str]:
        """Commits a row while the subscription is disabled, and returns where its commit record begins and ends."""
        shop.sql("ALTER SUBSCRIPTION feed DISABLE")
        wait_until("the worker has stopped", lambda: not has_worker(shop))
        source.sql("SELECT pg_create_logical_replication_slot('peek', 'pgoutput')")
        source.sql(f"INSERT INTO t VALUES ({number})")
        changes = (
            "pg_logical_slot_get_binary_changes('peek', NULL, NULL, 'proto_version', '1', 'publication_names', 'feed')"
        )
        message = bytes.fromhex(source.sql(f"SELECT encode(data, 'hex') FROM {changes} WHERE get_byte(data, 0) = 67"))
        source.sql("SELECT pg_drop_replication_slot('peek')")
        return tuple(f"{message[at : at + 4].hex()}/{message[at + 4 : at + 8].hex()}" for at in (2, 10))

    _, end = miss(2)
    origin = shop.sql("SELECT external_id FROM pg_replication_origin_status")
    equal(origin, shop.sql("SELECT 'pg_' || subid FROM pg_stat_subscription"))
    other = account(shop, "other")
    advance = f"SELECT pg_replication_origin_advance('{origin}', '{end}')"
    for statement in (advance, "TABLE pg_replication_origin_status", "SELECT pg_show_replication_origin_status()"):
        expect(other.attempt(statement).returncode != 0, f"any user may run `{statement}`")
    equal(shop.sql(f"{advance}; SELECT remote_lsn = '{end}', user FROM pg_replication_origin_status"), f"t|{USER}")
    shop.sql("ALTER SUBSCRIPTION feed ENABLE")
    source.sql("INSERT INTO t VALUES (3)")
    shop.sees(rows, "1 3")
    if version >= 15:
        skip = f"ALTER SUBSCRIPTION feed SKIP (lsn = '{miss(4)[0]}')"
        account(shop, "stranger", "IN ROLE rds_superuser").denied(skip, "must be owner")
        shop.sql(f"{skip}; ALTER SUBSCRIPTION feed ENABLE")
        source.sql("INSERT INTO t VALUES (5)")
        shop.sees(rows, "1 3 5")
    equal(shop.sql("SELECT DISTINCT who FROM runs"), USER)

    check_owner(shop, other)
    for change in ("RENAME TO moved", "DISABLE", "SET (slot_name = NONE)"):
        shop.sql(f"ALTER SUBSCRIPTION {'feed' if 'RENAME' in change else 'moved'} {change}")
    shop.sql("DROP SUBSCRIPTION moved")
    shop.sql(f"CREATE SUBSCRIPTION feed CONNECTION '{source.connection}' PUBLICATION feed WITH (create_slot = false)")
    shop.sql("DROP SUBSCRIPTION feed")
    equal(source.sql("SELECT count(*) FROM pg_replication_slots"), "0")


def check_owner(shop: Login, other: Login) -> None:
    """A worker runs the owner's triggers, so no superuser may become the owner."""
    for role in ("rdsadmin", "pg_execute_server_program"):
        expect(shop.attempt(f"ALTER SUBSCRIPTION feed OWNER TO {role}").returncode != 0, f"{role} is the owner")
    expect(other.attempt("ALTER SUBSCRIPTION feed OWNER TO other").returncode != 0, "any user can take a subscription")
    shop.sql(f"CREATE ROLE team IN ROLE rds_superuser; GRANT CREATE ON DATABASE shop TO team; GRANT team TO {USER}")
    owners = "SELECT subowner::regrole, refobjid::regrole FROM pg_subscription, pg_shdepend WHERE classid = 6100"
    for role in ("team", USER):
        equal(shop.sql(f"ALTER SUBSCRIPTION feed OWNER TO {role}; {owners}"), f"{role}|{role}")


def check_connection_strings(shop: Login, source: OutsidePostgreSQL) -> None:
    """None of these statements connects."""
    create = "CREATE SUBSCRIPTION idle CONNECTION '{}' PUBLICATION feed WITH (connect = false, slot_name = NONE)"
    cases = {f"{source.connection} password=": "password is required"}
    for hosts in ("", "host=/nonexistent", "host=@none", "host=127.0.0.1,/nonexistent", "hostaddr=127.0.0.1,"):
        cases[f"password=x {hosts}"] = "Unix socket"
    cases["postgresql://u:x@%2Fnonexistent/shop"] = "Unix socket"
    cases |= {f"{source.connection} {option}=absent": option for option in ("passfile", "service", "sslcert", "sslkey")}
    for text, reason in cases.items():
        shop.denied(create.format(text), reason)
    shop.sql(create.format(source.connection))
    for text, reason in cases.items():
        shop.denied(f"ALTER SUBSCRIPTION idle CONNECTION '{text}'", reason)
    shop.sql("DROP SUBSCRIPTION idle")
    account(shop, "nobody").denied(create.format(source.connection), "create subscription")


def check_catalogs(shop: Login, source: OutsidePostgreSQL, version: int) -> None:
    """The publisher decides which tables a subscription has, and this one names a system catalog."""
    source.sql("CREATE PUBLICATION catalog")
    create = f"CREATE SUBSCRIPTION catalog CONNECTION '{source.connection}' PUBLICATION catalog"
    shop.sql(create)
    source.sql(
        "INSERT INTO pg_publication_rel (oid, prpubid, prrelid) "
        "SELECT 99999, oid, 'pg_shdescription'::regclass FROM pg_publication WHERE pubname = 'catalog'"
    )
    refresh = "ALTER SUBSCRIPTION catalog REFRESH PUBLICATION"
    if version >= 15:
        before = shop.sql("SELECT count(*) FROM pg_shdescription")
        # The server refuses either the statement or, in earlier minor versions, the worker's changes.
        if error := shop.attempt(refresh).stderr:
            contains(error, "not supported for system tables")
        else:
            shop.sees("SELECT sync_error_count > 0 FROM pg_stat_subscription_stats", "t")
        equal(shop.sql("SELECT count(*) FROM pg_shdescription"), before)
        return
    for statement in (refresh, "ALTER SUBSCRIPTION catalog SET PUBLICATION catalog"):
        shop.denied(statement, "permission denied for table pg_shdescription")
    shop.sql("DROP SUBSCRIPTION catalog")
    shop.denied(create, "permission denied for table pg_shdescription")


def on_version(version: int) -> Callable[[str], None]:
    def scenario(binary: str) -> None:
        programs = f"{installation(VERSIONS[version])}/bin"
        with serving(binary, programs) as service, OutsidePostgreSQL(programs=programs) as source:
            shop = service.create("shop", EngineVersion=str(version))
            check_row_security(shop)
            check_roles(shop, source)
            check_subscription(shop, source, version)
            check_connection_strings(shop, source)
            check_catalogs(shop, source, version)
            expect(b"origin_status" not in client(shop, "pg_dump", "-s"), "a dump has the cluster's own grants")

    scenario.__name__ = f"version_{version}"
    return scenario


@contextlib.contextmanager
def serving(binary: str, programs: str = "/usr/lib/postgresql/15/bin") -> Iterator[Service]:
    with environment(PATH=f"{programs}:{os.environ['PATH']}"), Service(binary, *SMALL) as service:
        yield service


def check_raster(shop: Login, service: Service) -> None:
    # The module is loaded while the statement runs as the superuser, and must still ignore these values.
    wishes = {"postgis.gdal_enabled_drivers": "ENABLE_ALL", "postgis.enable_outdb_rasters": "on"}
    before = "".join(f"SET {name} = '{value}'; " for name, value in wishes.items())
    shown = "SELECT current_setting('postgis.gdal_enabled_drivers'), current_setting('postgis.enable_outdb_rasters')"
    equal(shop.sql(f"{before} CREATE EXTENSION postgis_raster CASCADE; {shown}"), "DISABLE_ALL|off")
    for name, value in wishes.items():
        shop.denied(f"SELECT postgis_raster_lib_version(); SET {name} = '{value}'", "permission denied")
        shop.denied(f"ALTER DATABASE shop SET {name} = '{value}'", "permission denied")

    raster = "ST_AddBand(ST_MakeEmptyRaster(4, 4, 10, 50, 0.1, -0.1, 0, 0, 4326), '8BUI'::text, 7)"
    shop.sql(f"CREATE TABLE tiles AS SELECT {raster} AS tile")
    dump = client(shop, "pg_dump", "-Fc", "-t", "tiles")
    shop.sql("DROP TABLE tiles")
    client(shop, "pg_restore", "--single-transaction", data=dump)
    equal(shop.sql("SELECT (ST_SummaryStats(ST_Transform(tile, 3857))).max FROM tiles"), "7")

    file = service.work / "system.txt"
    file.write_text(shop.sql("SELECT srtext FROM spatial_ref_sys WHERE srid = 3857"))
    file.chmod(0o644)
    shop.denied(f"SELECT ST_AddBand(tile, '{file}', NULL::int[]) FROM tiles", "drivers disabled")
    shop.sql(f"INSERT INTO spatial_ref_sys (srid, srtext, proj4text) VALUES (990000, '{file}', '{file}')")
    shop.denied("SELECT ST_Transform(tile, 990000) FROM tiles", "cannot be read from a file")


def extensions(binary: str) -> None:
    with serving(binary) as service:
        shop = service.create("shop", EngineVersion="15")
        shop.sql("CREATE EXTENSION moddatetime; CREATE TABLE notes AS SELECT 1 AS n, NULL::timestamptz AS changed")
        shop.sql("CREATE TRIGGER changed BEFORE UPDATE ON notes FOR EACH ROW EXECUTE FUNCTION moddatetime(changed)")
        equal(shop.sql("UPDATE notes SET n = 2 RETURNING changed = now()"), "t")
        check_raster(shop, service)
        shop.denied("CREATE EXTENSION address_standardizer", "writes to memory")
        shop.denied("CREATE EXTENSION pglogical", "as a superuser")


def raster_drivers(binary: str) -> None:
    """With the operator's permission, a parameter group enables one of GDAL's drivers, and no other."""
    with serving(binary) as service:
        service.options = (*SMALL, "--allow-extension=postgis_raster", "--allow-parameter=postgis.gdal_enabled_drivers")
        service.restart()
        shop = create(service, "15", {"postgis.gdal_enabled_drivers": "PNG"})
        shop.sql("CREATE EXTENSION postgis_raster CASCADE")
        raster = "ST_AddBand(ST_MakeEmptyRaster(4, 4, 0, 0, 1), '8BUI'::text, 7)"
        equal(shop.sql(f"SELECT (ST_SummaryStats(ST_FromGDALRaster(ST_AsPNG({raster})))).max"), "7")
        shop.denied(f"SELECT ST_AsJPEG({raster})", "Could not load the output GDAL driver")


if __name__ == "__main__":
    run_scenarios(*map(on_version, VERSIONS), extensions, raster_drivers)
