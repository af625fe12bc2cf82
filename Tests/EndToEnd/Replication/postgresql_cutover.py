#!/usr/bin/env python3
"""Tests what `borealis cutover` compares and whom it stops, between plain servers.

BOREALIS_VERSIONS has the directories with the programs of all versions, oldest first and separated by spaces. The
scenario `differences` moves from the first to the last, and `versions` from each to the next, and from one to itself.

Usage: postgresql_cutover.py BINARY [SCENARIO...]
"""

import contextlib
import itertools
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from postgresql_move import COMPARE, PREPARE, SUBSCRIBE, SWITCH, Guide, connect, connection
from support.checks import contains, equal, expect
from support.login import Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.waiting import TIMEOUT

VERSIONS: list[str] = os.environ.get("BOREALIS_VERSIONS", "").split()
# Each of these changes of the source, with the name under which it must be refused.
CHANGES: dict[str, str | tuple[str, ...]] = {
    "ALTER TABLE remarks ENABLE ROW LEVEL SECURITY": "the row-level security of the relation public.remarks",
    "CREATE POLICY none ON remarks USING (false)": "the policy none of public.remarks",
    "ALTER POLICY own ON items WITH CHECK (state IN ('new', 'odd'))": "the check of the policy own of public.items",
    "ALTER POLICY own ON items TO app": "the role list of the policy own of public.items",
    "ALTER TABLE items ADD CONSTRAINT cheap CHECK (price < 5)": "the constraint cheap of public.items",
    "ALTER TABLE items VALIDATE CONSTRAINT later": "the constraint later of public.items",
    'ALTER TABLE "json_table" ALTER CONSTRAINT json_table_item_fkey NOT DEFERRABLE': (
        "the constraint json_table_item_fkey of public.json_table"
    ),
    "ALTER TABLE items ALTER state SET DEFAULT 'old'": "the default of public.items.state",
    "ALTER TABLE long_remarks ALTER body SET NOT NULL": "the column list of the relation public.long_remarks",
    "CREATE UNIQUE INDEX one ON items (day)": "the valid index public.one",
    'DROP INDEX by_text; CREATE INDEX by_text ON items USING gist ("system_user" gist_trgm_ops)': (
        "the key of the valid index public.by_text"
    ),
    "ALTER TABLE remarks DISABLE TRIGGER late": "the state of the trigger late of public.remarks",
    """DROP TRIGGER "stamp FOR EACH ROW WHEN (" ON items;
        CREATE TRIGGER "stamp FOR EACH ROW WHEN (" BEFORE UPDATE OF state ON items FOR EACH ROW
        WHEN (new.state IN ('new')) EXECUTE FUNCTION stamp(') EXECUTE FUNCTION ''')""": (
        'the condition of the trigger "stamp FOR EACH ROW WHEN (" of public.items'
    ),
    "CREATE OR REPLACE RULE soft AS ON DELETE TO fresh DO INSTEAD NOTHING": "the rule soft of public.fresh",
    "ALTER VIEW fresh RESET (security_barrier)": "the option list of the relation public.fresh",
    "CREATE OR REPLACE VIEW tree AS SELECT 1 n, 2::int8 rank, NULL AS nothing": "the query of the relation public.tree",
    "CREATE OR REPLACE PROCEDURE tidy(INOUT n int, since date DEFAULT current_date) LANGUAGE sql AS 'SELECT 2'": (
        "the body of the function public.tidy(integer,date)"
    ),
    "ALTER FUNCTION plus STRICT": "the attribute list of the function public.plus(integer,integer)",
    "ALTER FUNCTION stamp RESET search_path": "the setting list of the function public.stamp()",
    "ALTER TYPE mood ADD VALUE 'mad'": "the label list of the type public.mood",
    "ALTER DOMAIN code DROP CONSTRAINT code_check; ALTER DOMAIN code ADD CHECK (VALUE IN ('a', 'c'))": (
        "the condition of the constraint code_check of the type public.code"
    ),
    "ALTER SEQUENCE tickets NO CYCLE": "the numbering of the relation public.tickets",
    "ALTER TEXT SEARCH CONFIGURATION search DROP MAPPING FOR url": "the text search configuration public.search",
    "ALTER SERVER elsewhere OPTIONS (SET dbname 'third')": "the server elsewhere",
    "REVOKE DELETE ON items FROM app": "the access list of the relation public.items",
    "REVOKE UPDATE (state) ON items FROM readers": "the column access list of the relation public.items",
    "ALTER TYPE pair OWNER TO app": ("the owner of the relation public.pair", "the owner of the type public.pair"),
    "GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO app": (
        "the changed access list of the function pg_catalog.pg_ls_waldir()"
    ),
    "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app": "the default privileges of postgres on tables",
    "REVOKE CONNECT ON DATABASE shop FROM PUBLIC": "the access list of the database",
    'CREATE ROLE "it\'s new"': 'the role "it\'s new"',
    "ALTER ROLE clerk BYPASSRLS": "the attribute BYPASSRLS of the role clerk",
    "REVOKE readers FROM clerk": "the membership of clerk in readers",
    "ALTER ROLE clerk IN DATABASE shop SET search_path = public": "the setting search_path of the role clerk",
    "ALTER DATABASE shop SET app.key = 'another secret'": "the parameter app.key",
    "ALTER SYSTEM SET IntervalStyle = iso_8601": "the parameter intervalstyle",
    "ALTER ROLE postgres SET array_nulls = on": (
        "the setting array_nulls of the role postgres",
        "the parameter array_nulls",
    ),
}


@dataclass
class Move:
    guide: Guide
    server: OutsidePostgreSQL
    source: Login
    target: Login


@contextlib.contextmanager
def plain_servers(binary: str, old: str, new: str) -> Iterator[Move]:
    with OutsidePostgreSQL(programs=old) as server, OutsidePostgreSQL(programs=new) as other:
        source, target = replace(server.login, database="shop"), replace(other.login, database="new shop")
        server.sql("CREATE DATABASE shop")
        guide = Guide(binary, server.path)
        guide.environment["PATH"] += f":{other.programs}"
        guide.accepted = []
        guide.name(source, replace(target, database="'new shop'"))
        yield Move(guide, server, source, replace(target, database="'new shop'"))


def replicate_schema(move: Move) -> None:
    script = Path(__file__).with_name("cutover_schema.sql")
    command = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", script, connection(move.source)]
    subprocess.run(command, env=move.guide.environment, check=True, timeout=TIMEOUT)
    said = move.guide.run(PREPARE, SUBSCRIBE, COMPARE)
    expect("refused" not in said, said)


def versions(binary: str) -> None:
    """Equal databases have no difference, whatever their versions."""
    expect(len(VERSIONS) > 1, "BOREALIS_VERSIONS must name at least two versions")
    for old, new in [*itertools.pairwise(VERSIONS), (VERSIONS[-1], VERSIONS[-1])]:
        with plain_servers(binary, old, new) as move:
            replicate_schema(move)
            print(old, "to", new, move.guide.run(SWITCH).splitlines()[-1], flush=True)


def differences(binary: str) -> None:
    """Every change is refused under its name and no other, until all of them are accepted."""
    with plain_servers(binary, VERSIONS[0], VERSIONS[-1]) as move:
        guide = move.guide
        replicate_schema(move)
        move.target.sql("ALTER SUBSCRIPTION borealis_cutover SET (streaming = parallel)")
        contains(guide.run(COMPARE, code=1), "run ALTER SUBSCRIPTION borealis_cutover SET (streaming = off)")
        move.target.sql("ALTER SUBSCRIPTION borealis_cutover SET (streaming = off)")
        for change in [*CHANGES, "SELECT pg_reload_conf()"]:
            move.source.sql(change)
        move.source.sees("SHOW IntervalStyle", "iso_8601")
        names = sorted(name for one in CHANGES.values() for name in ([one] if isinstance(one, str) else one))
        said = guide.run(SWITCH, code=1)
        found = re.findall(r"(?m)^  (?:only the \w+ has (.*)|(.*?) (?:differs|cannot be compared).*)$", said)
        equal(sorted(map("".join, found)), names)
        expect("secret" not in said, said)
        guide.accepted = [name for name in names if "it's" not in name]
        contains(guide.run(SWITCH, code=1), """as in --accept 'the role "it'\\''s new"'""")
        guide.accepted = names
        guide.run(SWITCH)


def scheduled_job(binary: str) -> None:
    """A job that is running in a background worker cannot commit after the switch."""
    with plain_servers(binary, "", "") as move:
        guide, server, source = move.guide, move.server, move.source
        with (server.path / "data/postgresql.conf").open("a") as settings:
            settings.write(
                "shared_preload_libraries=pg_cron\ncron.use_background_workers=on\ncron.database_name=shop\n"
            )
        server.stop("fast")
        server.start()
        source.sql("CREATE ROLE app LOGIN; CREATE TABLE t (n serial PRIMARY KEY); ALTER TABLE t OWNER TO app")
        guide.run(PREPARE, SUBSCRIBE)
        source.sql("CREATE EXTENSION pg_cron")
        said = guide.run(SWITCH, code=1)
        contains(said, "only the source has the library pg_cron in shared_preload_libraries")
        guide.accepted = re.findall(r"only the source has (.*)", said)
        with connect(server.login) as gate:
            # The job waits for a lock on a shared catalog, whose holder is not in the database that moves.
            gate.execute("LOCK pg_shseclabel")
            job = "SELECT FROM pg_shseclabel; INSERT INTO t DEFAULT VALUES"
            source.sql(f"SELECT cron.schedule_in_database('job', '* * * * *', '{job}', 'shop', 'app')")
            workers = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND backend_type = 'pg_cron'"
            server.sees(f"{workers} AND wait_event_type = 'Lock'", "1")
            guide.run(SWITCH)
        server.sees(workers, "0")
        equal(source.sql("SELECT count(*) FROM t"), "0")


if __name__ == "__main__":
    run_scenarios(versions, differences, scheduled_job)
