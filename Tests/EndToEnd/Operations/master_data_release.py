#!/usr/bin/env python3
"""master_data_release.py BINARY: a master user of release 0.5.0 gets the later privileges. It needs root."""

import os

from master_data import check_row_security, check_subscription
from support.machines import isolate
from support.outside_postgresql import OutsidePostgreSQL
from support.released import private_place, unpack
from support.scenarios import run_scenarios
from support.service import Service


def privileges(binary: str) -> None:
    service = Service(binary)
    service.directory = unpack("d8bf3f08", "collation")
    with service, OutsidePostgreSQL() as source:
        # The cluster was left in the middle of a move to another glibc, and returns to that of this machine.
        version = os.confstr("CS_GNU_LIBC_VERSION").split()[1]
        change = {"ParameterName": "borealis.collation_version", "ParameterValue": version}
        service.rds.modify_db_cluster_parameter_group(
            DBClusterParameterGroupName="own", Parameters=[change | {"ApplyMethod": "pending-reboot"}]
        )
        shop = service.login("shop")
        shop.sees("SELECT count(*) FROM pg_replication_origin_status", "0")
        check_row_security(shop)
        check_subscription(shop, source, 15)


if __name__ == "__main__":
    isolate()
    run_scenarios(privileges, setup=private_place)
