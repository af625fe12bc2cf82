#!/usr/bin/env python3
"""standby.py BINARY [SCENARIO...]: standby clusters that follow plain servers, their copies and their promotion."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.parse
from dataclasses import replace
from pathlib import Path

from standby_source import PASSWORD, PROGRAMS, Standby, as_app, configure, digest, plain_source, uri
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.imports import import_cluster
from support.ledger import StreamLedger
from support.login import Login
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.service import Service
from support.system import family, free_port, run, send
from support.waiting import TIMEOUT, wait_until
from support.workload import UPGRADE_SOURCE, installation

SINGLE = ("--replication", "single")
SENDERS = "FROM pg_stat_replication WHERE application_name = 'borealis_standby'"


def change(login: Login) -> None:
    as_app(login).sql("UPDATE accounts SET balance = balance + 1 WHERE id % 7 = 0")


def files_with(text: str, folder: str) -> list[str]:
    """The names of the files that contain a text, outside the mounts."""
    done = subprocess.run(["grep", "-rlF", "--exclude-dir=data-mount", text, folder], capture_output=True, check=False)
    return sorted(Path(line).name for line in done.stdout.decode().splitlines())


def follow_and_promote(space: Workspace) -> None:
    """A standby cluster follows through a crash, gives copies, and takes over without a lost commit."""
    standby = Standby(space)
    with plain_source() as source:
        source.sql("SET password_encryption = md5; CREATE ROLE old LOGIN PASSWORD 'x'; CREATE UNLOGGED TABLE cache ()")
        source.sql("SELECT pg_create_physical_replication_slot('other')")
        configure(source, primary_conninfo="password=kept-on-the-source", archive_command="false")
        (source.path / "data/patroni.dynamic.json").write_text("kept-on-the-source")
        ledger = StreamLedger(as_app(source.login), 0.02)
        said = standby.create(uri(source.login))
        contains(said, "postgres.public.cache", "not copied: other", "Data checksums", "patroni.dynamic.json")
        equal(json.loads(Path("trial/cluster.json").read_text())["format"], 2)
        standby.follows(source.login)
        contains(standby.tool("events"), "SCRAM passwords: old")
        contains(standby.tool("status"), "standby", "behind")
        wait_until("the standby is healthy", lambda: "OK" in standby.check())
        equal(source.sql(f"SELECT count(*), count(backend_xmin) {SENDERS}"), "1|0")
        equal(source.sql("SELECT slot_name FROM pg_replication_slots"), "other")
        equal(
            space.sql(
                "trial", "SELECT count(*) FROM pg_ls_dir('.') f, pg_stat_file(f) WHERE f ~ 'conf|json' AND size > 0"
            ),
            "0",
        )
        standby.login.denied("DELETE FROM accounts", "read-only")
        for words in ("add-reader",), ("failover",), ("patch",), ("secrets rotate",), ("backtrack", "--to", "latest"):
            contains(standby.tool(*words, code=1), "a standby cluster does not support")
        contains(standby.tool("promote", code=1), "still running")

        before = standby.tool("snapshot create", "before") and as_app(source.login).sql("SELECT sum(id) FROM accounts")
        as_app(source.login).sql("DELETE FROM accounts WHERE id % 5 = 0")
        standby.kill()
        change(source.login)
        space.up("trial")
        standby.follows(source.login)
        equal(space.at("trial", "snapshot:before", "SELECT sum(id) FROM accounts"), before)
        clone = standby.open_clone("clone")
        equal(digest(clone), digest(source.login))
        clone.sql("DELETE FROM accounts")
        equal(source.sql(f"SELECT count(*) {SENDERS}"), "1")
        space.stop("clone")
        equal(files_with("word-7", "."), ["passwords", "source-password"])

        expected = digest(source.login)
        source.stop("fast")
        Path("password").write_text("chosen-Password-2\n")
        contains(standby.tool("promote", "--password-file", "password", "--accept-differences"), "every commit")
        ledger.login = standby.login
        ledger.advance()
        ledger.end(TIMEOUT)
        ledger.verify()
    equal(digest(standby.login), expected)
    equal(replace(standby.login, user="postgres", password="chosen-Password-2").sql("SHOW data_checksums"), "off")
    equal(files_with("word-7", "."), [])
    standby.tool("add-reader")
    change(standby.login)
    replace(standby.login, port=standby.port + 1).sees("SELECT max(balance), pg_is_in_recovery() FROM accounts", "2|t")
    standby.kill()
    space.up("trial", *standby.creation(uri(source.login)))
    contains(space.log("trial"), "--standby-of is ignored")
    equal(json.loads(Path("trial/cluster.json").read_text())["format"], 1)
    change(standby.login)
    standby.check()


def refusals(space: Workspace) -> None:
    """What cannot work is refused before a cluster exists, and each remedy helps."""
    standby = Standby(space)
    with plain_source() as source:
        address = uri(source.login)
        for options in ("--readers", "1"), ("--reader-scaling", "1-2 cpu 0.6"):
            contains(standby.refused(address, *options), "a standby cluster does not support")
        contains(standby.refused(address, "--engine", "sqlite"), "--engine postgresql")
        contains(standby.refused(address, "--engine-version", "12"), "--engine-version 12")
        contains(standby.refused(address.replace("replicator", "app:app-Password-1")), "REPLICATION")
        for text in "a:typed@secret@host", "a:1/typed-secret@host", "a:typed-secret@[", "a:wrong-secret@127.0.0.1:1":
            expect("secret" not in (said := standby.refused(f"postgresql://{text}/db")), said)
        place = source.path / "space"
        place.mkdir()
        shutil.chown(place, place.parent.owner())
        configure(source, synchronous_commit="local", synchronous_standby_names="ANY 1 (one, *)")
        source.sql(f"CREATE TABLESPACE outside LOCATION '{place}'")
        source.sql("""SET check_function_bodies = off; CREATE FUNCTION f() RETURNS int LANGUAGE sql AS '';
            UPDATE pg_proc SET prolang = 13, probin = '$libdir/absent' WHERE proname = 'f';
            CREATE COLLATION odd FROM "C"; CREATE TABLE words (word text COLLATE odd);
            UPDATE pg_collation SET collcollate = 'xx_XX.UTF-8' WHERE collname = 'odd'""")
        contains(standby.refused(address), "synchronous_standby_names", "tablespace outside", "absent", "xx_XX")
        source.sql("DROP TABLESPACE outside")
        source.sql("DROP FUNCTION f; DROP COLLATION odd CASCADE")
        configure(source, synchronous_standby_names="one")
        source.sql("CREATE DATABASE sorted TEMPLATE template0 LOCALE 'en_US.UTF-8'")
        space.tool("key", "create", "trial.key")
        inline = address.replace("replicator", "replicator:" + urllib.parse.quote(PASSWORD, safe=""))
        inline += ("&" if "?" in inline else "?") + "connect_timeout=10&application_name=trial"
        space.up("trial", *standby.creation(inline, *SINGLE, "--key", f"file:{space.path}/trial.key"))
        contains(space.log("trial"), "ignores the parameters application_name, connect_timeout")
        process = (space.path / "trial/up.pid").read_text().split()[0]
        arguments = Path(f"/proc/{process}/cmdline").read_text()
        expect("--standby-of" in arguments and "replicator:" not in arguments, arguments)
        standby.kill()
        space.up("trial")
        standby.follows(source.login)
        equal(files_with("word-7", "."), [])
        contains(standby.tool("set", "readerScaling=1-2 cpu 0.6", code=1), "a standby cluster does not support")
    with OutsidePostgreSQL(programs=PROGRAMS, options=("--wal-segsize=32",)) as source:
        source.sql(f"CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}'")
        contains(Standby(space, "other").refused(uri(source.login)), "WAL segments of 32 MB")


def changing_source(space: Workspace) -> None:
    """The source changes its settings and creates a tablespace after the standby has begun to follow it."""
    standby = Standby(space)
    with plain_source() as source:
        contains(standby.create(uri(source.login), *SINGLE, "--standby-slot", "trial"), "can fill the source's disk")
        source.sees("SELECT active FROM pg_replication_slots WHERE slot_name = 'trial'", "t")
        configure(source, synchronous_commit="local", synchronous_standby_names="*")
        standby.await_failure("synchronous_standby_names")
        source.sees(f"SELECT count(*) {SENDERS}", "0")
        configure(source, synchronous_standby_names="", max_connections=400, max_prepared_transactions=3)
        source.stop("fast")
        source.start()
        source.sql("BEGIN; UPDATE accounts SET balance = -1 WHERE id = 1; PREPARE TRANSACTION 'open'")
        standby.follows(source.login)
        equal(standby.login.sql("SHOW max_connections"), "400")

        space.sql("trial", "SELECT pg_wal_replay_pause()")
        change(source.login)
        wait_until("the lag grows", lambda: standby.replication().get("lagMilliseconds", 0) > 2000)
        contains(standby.tool("check", "--max-lag", "1s", code=1), "standby-behind")
        space.sql("trial", "SELECT pg_wal_replay_resume()")
        standby.follows(source.login)
        standby.tool("snapshot create", "whole")

        place = source.path / "space"
        place.mkdir()
        shutil.chown(place, place.parent.owner())
        source.sql(f"CREATE TABLESPACE outside LOCATION '{place}'")
        standby.await_failure("has created a tablespace", "--copy-again")
        equal(digest(standby.login), digest(source.login))
        equal(space.at("trial", "latest", "SELECT count(*) FROM pg_tablespace"), "2")
        space.stop("trial")
        equal(space.at("trial", "snapshot:whole", "SELECT min(balance) FROM accounts"), "0")
        source.sql("DROP TABLESPACE outside")
        space.up("trial", "--copy-again")
        standby.follows(source.login)
        source.stop("fast")
        contains(standby.promote(), "drop its replication slot trial")
        equal(space.sql("trial", "SELECT gid FROM pg_prepared_xacts"), "open")


def promote(server: OutsidePostgreSQL) -> None:
    server.sql("SELECT pg_promote()")
    change(server.login)


def failovers(space: Workspace) -> None:
    """The standby follows a new primary, and stops if it has commits that a later one lacks."""
    standby = Standby(space)
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(plain_source())
        second = stack.enter_context(OutsidePostgreSQL(standby_of=first.login, programs=PROGRAMS))
        third = stack.enter_context(OutsidePostgreSQL(standby_of=second.login, programs=PROGRAMS))
        standby.create(uri(third.login, second.login, first.login), *SINGLE)
        first.stop("fast")
        promote(second)
        standby.follows(second.login)
        third.sees("SELECT max(balance) FROM accounts", "1")
        equal(digest(standby.open_clone("after-failover", "--readers", "0")), digest(second.login))
        space.stop("after-failover")

        third.stop()
        as_app(second.login).sql("DELETE FROM accounts WHERE id > 100")
        standby.follows(second.login)
        # A restartpoint keeps the standby from returning to the fork when it restarts.
        second.sql("CHECKPOINT")
        standby.follows(second.login)
        space.sql("trial", "CHECKPOINT")
        kept = digest(second.login)
        second.stop()
        contains(standby.tool("promote", code=1), "not the source's shutdown checkpoint")
        third.start()
        promote(third)
        standby.await_failure("forked off", "--copy-again")
        standby.kill()
        space.up("trial")
        standby.await_failure("forked off")
        equal(digest(standby.login), kept)
        standby.tool("snapshot create", "diverged")
        with Exported(standby.tool("export", "plain", f"--parameter=port={free_port()}")) as plain:
            equal(plain.administer("SELECT count(*) FROM accounts"), "100")
        space.stop("trial")
        space.up("trial", "--copy-again")
        standby.follows(third.login)
        equal(digest(standby.login), digest(third.login))
        equal(space.at("trial", "snapshot:diverged", "SELECT count(*) FROM accounts"), "100")

        space.stop("trial")
        configure(third, wal_keep_size=0)
        for _ in range(3):
            change(third.login)
            third.sql("SELECT pg_switch_wal(); CHECKPOINT")
        space.up("trial")
        standby.await_failure("has already been removed", "--copy-again")
        third.stop("fast")
        contains(standby.tool("promote", code=1), "stopped following")
        contains(standby.tool("promote", "--force"), "It may lack any commit")
        change(standby.login)


def partners(space: Workspace) -> None:
    """A copy runs no subscription and no worker, and a promoted cluster continues the source's subscription."""
    standby = Standby(space)
    with plain_source() as source, OutsidePostgreSQL(programs=PROGRAMS) as publisher:
        publisher.sql("CREATE TABLE feed (n int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE feed")
        as_app(source.login).sql("CREATE TABLE feed (n int PRIMARY KEY)")
        source.sql(f"CREATE SUBSCRIPTION feed CONNECTION '{publisher.connection}' PUBLICATION feed")
        publisher.sql("INSERT INTO feed VALUES (1)")
        source.sees("SELECT count(*) FROM feed", "1")
        # This library starts a background worker, like a scheduler.
        standby.create(uri(source.login), *SINGLE, "--set", "parameters.shared_preload_libraries=pg_prewarm")
        standby.follows(source.login)
        workers = "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'logical|autoprewarm'"
        standby.tool("restore", "restored", "--live")
        space.up("restored")
        equal(
            (space.sql("restored", workers), space.sql("restored", "SELECT subenabled FROM pg_subscription")),
            ("0", "0"),
        )
        space.tool("parameters", "restored", "reset", "borealis.scheduled_jobs")
        space.tool("reboot", "restored", "demo-1")
        equal(space.sql("restored", "SELECT current_setting('borealis.scheduled_jobs', true) IS NULL"), "1")
        space.stop("restored")
        source.stop("fast")
        publisher.sql("INSERT INTO feed VALUES (2)")
        # The proof of the shutdown survives a crash.
        standby.kill()
        space.up("trial")
        standby.promote()
        standby.login.sees("SELECT count(*) FROM feed", "2")


def interrupted_copy(space: Workspace) -> None:
    """A copy that was killed continues, although the source has changed, and a source that hangs is reported."""
    standby, options = Standby(space), (*SINGLE, "--standby-slot", "trial")
    with plain_source(96) as source:
        as_app(source.login).sql("CREATE TABLE dropped AS SELECT * FROM accounts LIMIT 2000")
        with standby.with_password():
            space.launch("trial", space.binary, "up", "trial", *standby.creation(uri(source.login), *options))
        streamed = "SELECT pid FROM pg_stat_progress_basebackup WHERE backup_streamed > 50e6"
        sender = int(wait_until("half of the files have been sent", lambda: source.sql(streamed), 0.01))
        os.kill(sender, signal.SIGSTOP)
        wait_until("the copy shows its progress", lambda: re.search(r"the copy of .*: \d+ %", space.log("trial")))
        wait_until("a part is in the backup", lambda: list(Path("trial/backup").glob("*/log/*")))
        equal(source.sql(f"SELECT count(*), count(flush_lsn) {SENDERS}"), "2|0")
        standby.kill()
        os.kill(sender, signal.SIGCONT)
        as_app(source.login).sql("DROP TABLE dropped; UPDATE accounts SET balance = 1 WHERE id % 1000 = 0")
        source.sql("CHECKPOINT")
        space.up("trial")
        contains(space.log("trial"), "was already stored")
        standby.follows(source.login)
        equal(digest(standby.login), digest(source.login))
        files = "SELECT count(*) FROM pg_database d, pg_ls_dir('base/' || d.oid) name WHERE name ~ '^[0-9]+$'"
        equal(space.sql("trial", files), source.sql(files))

        # A source that hangs must be reported, and must not keep the standby from stopping.
        frozen = family(int((source.path / "data/postmaster.pid").read_text().split()[0]))
        send(frozen, signal.SIGSTOP)
        try:
            standby.await_failure("cannot be queried")
            space.stop("trial")
        finally:
            send(frozen, signal.SIGCONT)


def client_certificates(space: Workspace) -> None:
    """The source admits the standby only with a client certificate, as one of CloudNativePG does."""
    standby = Standby(space)
    with plain_source() as source:
        for name, subject in ("server", "localhost"), ("client", "replicator"):
            paths = ("-keyout", f"{name}.key", "-out", f"{name}.crt")
            run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={subject}", *paths)
        for name in "server.key", "server.crt", "client.crt":
            shutil.chown(shutil.copy(name, source.path / "data"), source.path.owner())
        rules = source.path / "data/pg_hba.conf"
        rules.write_text(
            "hostssl postgres,replication replicator all cert\nhost all replicator all reject\n" + rules.read_text()
        )
        configure(source, ssl="on", ssl_ca_file="client.crt")
        source.sees("SHOW ssl", "on")
        address = f"host=localhost port={source.login.port} user=replicator sslmode=verify-full sslrootcert=server.crt"
        space.up("trial", *standby.creation(address + " sslcert=client.crt sslkey=client.key", *SINGLE))
        contains(space.log("trial"), "were not checked: template1")
        change(source.login)
        standby.follows(source.login)


def full_disk(space: Workspace) -> None:
    """The standby stops receiving WAL before its disk is full, and continues when there is space; needs root."""
    standby = Standby(space)
    Path("trial").mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=1g,mode=755", "none", "trial")
    space.mounts.append(str(space.path / "trial"))
    with plain_source() as source:
        standby.create(uri(source.login), *SINGLE, "--backup-to", str(space.path / "backup"))
        run("fallocate", "-l", shutil.disk_usage("trial").free - (130 << 20), "trial/filler")
        wait_until("the standby is suspended", lambda: "nearly full" in standby.replication().get("problem", ""))
        change(source.login)
        equal(standby.login.sql("SELECT max(balance) FROM accounts"), "0")
        Path("trial/filler").unlink()
        standby.follows(source.login)


def other_builds(space: Workspace) -> None:
    """A source needs an installed major version, and the same versions of glibc and ICU."""
    standby, programs = Standby(space), installation("18.6") + "/bin"
    with plain_source(programs=programs) as source:
        contains(standby.refused(uri(source.login)), "postgresql-18")
        space.environment["PATH"] += f":{programs}"
        source.sql("CREATE DATABASE icu TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'sv' LOCALE 'en_US.UTF-8'")
        source.sql("""CREATE COLLATION german (provider = icu, locale = de); CREATE TABLE words (w text COLLATE german);
            ALTER FUNCTION pg_collation_actual_version RENAME TO real_version;
            CREATE FUNCTION pg_catalog.pg_collation_actual_version(oid) RETURNS text RETURN '9.9'""")
        contains(standby.refused(uri(source.login)), "ICU locale de of version 9.9", "glibc of version 9.9")
        source.sql("""DROP FUNCTION pg_collation_actual_version;
            ALTER FUNCTION real_version RENAME TO pg_collation_actual_version""")
        standby.create(uri(source.login), *SINGLE)
        equal(replace(standby.login, database="icu").sql("SELECT 'z' < 'ä'"), "t")


def after_promotion(space: Workspace) -> None:
    """A promoted cluster gets a proxy, a backtrack into its time as a standby, an upgrade and a move."""
    standby, programs = Standby(space), installation(UPGRADE_SOURCE) + "/bin"
    space.environment["PATH"] += f":{programs}:{installation('17.10')}/bin"
    with plain_source(programs=programs) as source:
        standby.create(uri(source.login), *SINGLE)
        change(source.login)
        standby.follows(source.login)
        standby.tool("snapshot create", "following")
        expected = digest(source.login)
        source.stop("fast")
    standby.promote()
    proxy = replace(standby.login, port=free_port())
    standby.tool("proxy add", "--port", str(proxy.port))
    change(proxy)
    standby.tool("backtrack", "--to", "snapshot:following", "--yes")
    equal(digest(proxy), expected)
    standby.tool("upgrade", "--engine-version", "17")
    equal(digest(proxy), expected)
    space.stop("trial")
    service = Service(space.binary)
    service.environment["PATH"] = space.environment["PATH"]
    with service:
        contains(import_cluster(service, space.path / "trial", "shop", "--move").output, "was moved")
        equal(digest(replace(as_app(service.login("shop")), database="postgres")), expected)


def imports(space: Workspace) -> None:
    """A service copies a standby cluster, but does not take it for a move."""
    standby = Standby(space)
    with plain_source() as source, Service(space.binary) as service:
        standby.create(uri(source.login), *SINGLE, "--set", "parameters.shared_preload_libraries=pg_stat_statements")
        space.stop("trial")
        contains(import_cluster(service, space.path / "trial", "shop", "--move", code=1).output, "not been promoted")
        import_cluster(service, space.path / "trial", "shop")
        copy = replace(as_app(service.login("shop")), database="postgres")
        equal((digest(copy), copy.sql("SHOW max_worker_processes")), (digest(source.login), "0"))


if __name__ == "__main__":
    scenarios = (follow_and_promote, refusals, changing_source, failovers, partners, interrupted_copy)
    run_scenarios(*scenarios, client_certificates, full_disk, other_builds, after_promotion, imports, setup=Workspace)
