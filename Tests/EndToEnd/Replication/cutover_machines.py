#!/usr/bin/env python3
"""Moves a database under load into a cluster of a service of three machines, with one fault after another; needs root.

Usage: cutover_machines.py BINARY
"""

import signal
from dataclasses import replace

from postgresql_guide import Move
from postgresql_move import REMOVAL, REOPENED, SWITCH, Application, Guide, connect, contents, plain_source
from support.checks import contains, equal
from support.machines import CLIENT, Fleet, Machine, isolate, settle
from support.scenarios import run_scenarios
from support.waiting import wait_until


def create_target(fleet: Fleet) -> None:
    engine = fleet.rds.describe_db_engine_versions(Engine="aurora-postgresql", DefaultOnly=True)["DBEngineVersions"][0]
    group = {"DBClusterParameterGroupName": "logical"}
    family = engine["DBParameterGroupFamily"]
    fleet.rds.create_db_cluster_parameter_group(**group, DBParameterGroupFamily=family, Description="Replication")
    value = {"ParameterName": "rds.logical_replication", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    fleet.rds.modify_db_cluster_parameter_group(**group, Parameters=[value])
    fleet.create("shop", instances=2, DatabaseName=None, **group)


def machine_of_writer(fleet: Fleet) -> Machine:
    return fleet.machines[fleet.instance(fleet.members("shop")[0])["AvailabilityZone"][-1]]


def faults(fleet: Fleet) -> None:
    create_target(fleet)
    target = replace(fleet.login("shop"), database="shop")
    with plain_source(2, host=CLIENT) as (source, superuser), Application(source) as application:
        guide = Guide(fleet.binary, fleet.work)
        guide.name(source, target)
        guide.replicate(target)
        move = Move(fleet, guide, source, superuser, target)

        # The target's writer loses its machine as the source is closed.
        first = machine_of_writer(fleet)
        fleet.route(avoiding=first.name)
        with move.before_closing() as switch:
            first.lose()
        contains(guide.finish(switch, 1), "on the target", REOPENED)
        move.is_open()

        # That machine is still away when the next switch is interrupted.
        target.sees("SELECT count(*) FROM pg_stat_subscription WHERE pid IS NOT NULL", "1")
        with move.during_pause() as switch:
            switch.send_signal(signal.SIGTERM)
            contains(guide.finish(switch, 1), "the command was interrupted", REOPENED)
        move.is_open()
        target.sees("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'borealis cutover'", "0")

        # What a successful switch has promised survives the loss of the next writer.
        first.boot()
        settle(fleet)
        second = machine_of_writer(fleet)
        fleet.route(avoiding=second.name)
        print(guide.run(SWITCH).splitlines()[-1], flush=True)
        second.lose()
        wait_until("the target has a writer", lambda: target.attempt("SELECT pg_current_wal_lsn()").returncode == 0)
        equal(target.sql("SELECT subenabled FROM pg_subscription"), "f")
        equal(contents(application.move(target)[1]), contents(connect(superuser)))
        # The lost machine may not have closed its connection to the source.
        superuser.sees("SELECT count(*) FROM pg_replication_slots WHERE active", "0")
        guide.run(REMOVAL)


if __name__ == "__main__":
    isolate()
    run_scenarios(faults, setup=Fleet)
