#!/usr/bin/env python3
"""standby_history.py BINARY [SCENARIO...]: a standby cluster claims only what it has proved about its source."""

import os
import shutil
import signal
from dataclasses import replace
from pathlib import Path

from standby_source import Standby, as_app, configure, digest, plain_source, uri
from support.checks import contains, equal, expect
from support.directory import Workspace
from support.exported import Exported
from support.outside_postgresql import OutsidePostgreSQL
from support.scenarios import run_scenarios
from support.system import family, free_port, run, send
from support.waiting import wait_until

SINGLE = ("--replication", "single")
JOBS = "SELECT string_agg(DISTINCT name, ',') || count(*) FROM jobs"
SENDER = "SELECT pid FROM pg_stat_replication WHERE flush_lsn IS NOT NULL"


def job(source: OutsidePostgreSQL, name: str) -> None:
    as_app(source.login).sql(f"INSERT INTO jobs SELECT '{name}' FROM generate_series(1, 1000)")


def begin(space: Workspace, source: OutsidePostgreSQL) -> Standby:
    standby = Standby(space)
    as_app(source.login).sql("CREATE TABLE jobs (name text) WITH (autovacuum_enabled = off)")
    standby.create(uri(source.login), *SINGLE)
    standby.follows(source.login)
    return standby


def removed_wal(space: Workspace) -> None:
    """The source has run after the last shutdown that the standby has received, which a crash must not hide."""
    with plain_source() as source:
        configure(source, wal_keep_size=0)
        standby = begin(space, source)
        source.stop("fast")
        space.stop("trial")
        source.start()
        for _ in range(3):
            job(source, "lost")
            source.sql("SELECT pg_switch_wal(); CHECKPOINT")
        space.up("trial")
        standby.await_failure("has already been removed")
        source.stop("fast")
        standby.kill()
        space.up("trial")
        contains(standby.promote(code=1), "run beyond the last shutdown")
        contains(standby.tool("check", "--ignore", "disk-nearly-full", code=3), "external-replication-unknown")


def refused_login(space: Workspace) -> None:
    """A source that refuses the standby's login has run too, and the remedy of the refusal helps."""
    with plain_source() as source:
        standby = begin(space, source)
        source.sql("ALTER ROLE replicator NOLOGIN")
        source.stop("fast")
        source.start()
        job(source, "late")
        wait_until("the standby is refused", lambda: "not permitted" in standby.replication().get("problem", ""))
        source.stop("fast")
        standby.tool("reboot", "demo-1")
        contains(standby.promote(code=1), "run beyond the last shutdown")
        source.start()
        source.sql("ALTER ROLE replicator LOGIN")
        standby.follows(source.login)
        source.stop("fast")
        contains(standby.promote(), "every commit")
        equal(standby.login.sql(JOBS), "late1000")


def rolled_back(space: Workspace) -> None:
    """The source returns to a snapshot, first behind the standby and then beyond it, and at last to its true state."""
    with plain_source() as source:
        data, snapshot, kept = (source.path / name for name in ("data", "snapshot", "kept"))
        standby = begin(space, source)
        source.stop("fast")
        run("cp", "-a", data, snapshot)
        source.start()
        job(source, "old")
        job(source, "old")
        standby.follows(source.login)
        source.stop()
        data.rename(kept)
        run("cp", "-a", snapshot, data)
        source.start()
        standby.await_failure("was rolled back", "--copy-again")
        source.stop("fast")
        standby.kill()
        space.up("trial")
        standby.await_failure("was rolled back")
        contains(standby.promote(code=1), "was rolled back")

        def start_from(folder: Path) -> None:
            shutil.rmtree(data)
            run("cp", "-a", folder, data)
            source.start()

        start_from(kept)
        standby.follows(source.login)
        space.stop("trial")
        source.stop()
        # The same jobs give records at the same positions, which PostgreSQL would append.
        start_from(snapshot)
        for _ in range(3):
            job(source, "new")
        space.up("trial")
        standby.await_failure("differs from the standby's")
        equal((standby.login.sql(JOBS), space.at("trial", "latest", JOBS)), ("old2000", "old2000"))
        space.stop("trial")
        space.up("trial", "--copy-again")
        standby.follows(source.login)
        source.stop("fast")
        contains(standby.promote(), "every commit")
        equal(standby.login.sql(JOBS), "new3000")


def hung_source(space: Workspace) -> None:
    """While the source does not answer, it may be replaced, so the standby's server must not connect by itself."""
    with plain_source() as source:
        standby = begin(space, source)
        asking = "FROM pg_stat_activity WHERE usename = 'replicator' AND backend_type = 'client backend'"
        # The step that has reported the stream has also withdrawn the admission, and the next one now hangs.
        frozen = [int(source.sql(f"SELECT pid {asking}"))]
        send(frozen, signal.SIGSTOP)
        try:
            source.sql(f"SELECT pg_terminate_backend(pid) FROM ({SENDER}) s")
            log = next(Path("trial").glob("*/demo/demo-1/log"))
            wait_until("the server is kept from connecting", lambda: "source-admission.conf" in log.read_text())
        finally:
            send(frozen, signal.SIGCONT)
        job(source, "later")
        standby.follows(source.login)


def hold_up_start(space: Workspace, source: OutsidePostgreSQL, standby: Standby) -> None:
    """Loses the source during a transaction with so many subtransactions that the next start waits for its end."""
    loop = "FOR i IN 1..100 LOOP BEGIN INSERT INTO jobs VALUES ('open'); EXCEPTION WHEN others THEN END; END LOOP"
    target = f"{source.connection} application_name=long"
    space.launch("long", "psql", "-X", target, "-c", f"DO $$BEGIN {loop}; PERFORM pg_sleep(3600); END$$")
    source.sees("SELECT wait_event FROM pg_stat_activity WHERE application_name = 'long'", "PgSleep")
    source.sql("CHECKPOINT")
    standby.follows(source.login)
    space.sql("trial", "CHECKPOINT")
    job(source, "last")
    standby.follows(source.login)
    source.stop()


def lost_at_start(space: Workspace) -> None:
    """One power failure hits both sides, and the standby cannot finish its start."""
    with plain_source() as source:
        standby = begin(space, source)
        hold_up_start(space, source, standby)
    standby.kill()
    space.launch("trial", space.binary, "up", "trial")
    wait_until("the start waits", lambda: "running transactions" in space.log("trial"))
    equal(space.at("trial", "latest", JOBS), "last1000")
    equal(standby.open_clone("clone", "--readers", "0").sql(JOBS), "last1000")
    space.stop("clone")
    with Exported(standby.tool("export", "plain", f"--parameter=port={free_port()}")) as plain:
        equal(plain.administer(JOBS), "last1000")
    expect("cannot be read" not in (said := standby.check(code=2)), said)
    contains(standby.promote(code=1), "still starting", "--force")
    Path("password").write_text("chosen-Password-2\n")
    contains(standby.tool("promote", "--force", "--password-file", "password"), "accepts writes")
    replace(standby.login, user="postgres", password="chosen-Password-2").sql("INSERT INTO jobs VALUES ('last')")
    contains(standby.tool("events"), "no longer follows its source")
    equal(space.at("trial", "latest", JOBS), "last1001")


def lost_at_restart(space: Workspace) -> None:
    """The same holds up the restart of the instance in a running cluster."""
    with plain_source() as source:
        standby = begin(space, source)
        hold_up_start(space, source, standby)
    standby.tool("chaos", "kill-writer")
    wait_until("the restart waits", lambda: "running transactions" in standby.tool("events"))
    equal(space.at("trial", "latest", JOBS), "last1000")
    standby.tool("promote", "--force")
    standby.login.sql("INSERT INTO jobs VALUES ('last')")
    equal(standby.login.sql(JOBS), "last1001")


def failing_replay(space: Workspace) -> None:
    """The restarts of a standby whose replay keeps failing are delayed, and a forced promotion ends the delay."""
    with plain_source() as source:
        standby, expected = begin(space, source), digest(source.login)

    def is_delayed() -> bool:
        for pid in family(space.running["trial"].pid):
            try:
                if b"startup" in Path(f"/proc/{pid}/cmdline").read_bytes()[:40]:
                    os.kill(pid, signal.SIGKILL)
            except (FileNotFoundError, ProcessLookupError):
                continue
        return "4 s to pass, because replay keeps failing" in standby.tool("events")

    wait_until("the delay has doubled twice", is_delayed)
    standby.tool("promote", "--force")
    equal(digest(standby.login), expected)


def own_logins(space: Workspace) -> None:
    """The standby is monitored without the database `postgres`, and says so at once if no superuser can log in."""
    standby = Standby(space)
    standby.login = replace(standby.login, database="shop")
    with plain_source() as source:
        replace(source.login, database="template1").sql("ALTER DATABASE postgres RENAME TO shop")
        owner = replace(source.login, database="shop")
        standby.create(uri(owner).removesuffix("postgres") + "shop", *SINGLE)
        owner.sql("ALTER SYSTEM SET max_connections = 400")
        source.stop("fast")
        source.start()
        standby.login.sees("SHOW max_connections", "400")
        standby.follows(owner)
        owner.sql("ALTER ROLE postgres NOLOGIN")
        standby.login.sees("SELECT rolcanlogin FROM pg_roles WHERE oid = 10", "f")
        standby.tool("reboot", "demo-1")
        standby.await_failure("no superuser can log in")
        as_app(owner).sql("DELETE FROM accounts")
        standby.login.sees("SELECT count(*) FROM accounts", "0")


def growing_replay(space: Workspace) -> None:
    """Replay pauses before little WAL fills the disk, and continues when there is space; needs root."""
    standby = Standby(space)
    Path("trial").mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "none", "trial")
    space.mounts.append(str(space.path / "trial"))
    with plain_source(8) as source:
        standby.create(uri(source.login), *SINGLE, "--backup-to", str(space.path / "backup"))
        standby.follows(source.login)
        space.sql("trial", "SELECT pg_wal_replay_pause()")
        for number in range(24):
            replace(source.login, database="template1").sql(f"CREATE DATABASE d{number} STRATEGY FILE_COPY")
        position = source.sql("SELECT pg_current_wal_flush_lsn()")
        standby.login.sees(f"SELECT pg_last_wal_receive_lsn() >= '{position}'", "t")
        run("fallocate", "-l", shutil.disk_usage("trial").free - (310 << 20), "trial/filler")
        space.sql("trial", "SELECT pg_wal_replay_resume()")
        standby.await_failure("nearly full")
        standby.login.sees("SELECT pg_get_wal_replay_pause_state()", "paused")
        expect(int(standby.login.sql("SELECT count(*) FROM pg_database")) < 27, "replay has not paused")
        Path("trial/filler").unlink()
        standby.follows(source.login)


if __name__ == "__main__":
    scenarios = (removed_wal, refused_login, rolled_back, hung_source, lost_at_start, lost_at_restart)
    run_scenarios(*scenarios, failing_replay, own_logins, growing_replay, setup=Workspace)
