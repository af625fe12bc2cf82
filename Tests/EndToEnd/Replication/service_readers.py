#!/usr/bin/env python3
"""Runs `borealis check --compare-readers` in the directory of a service, on one machine and on several."""

import json
import subprocess
import sys
from collections.abc import Callable

sys.dont_write_bytecode = True
from support.checks import contains, equal
from support.login import MYSQL
from support.machines import Fleet, isolate
from support.scenarios import run_scenarios
from support.service import Service
from support.waiting import TIMEOUT, wait_until

# Without the guards, a statement can cause a difference, and without the background comparison it stays.
ENVIRONMENT = {"BOREALIS_MYSQL_READER_GUARDS": "off", "BOREALIS_READER_COMPARISON": "off"}


def compare(service: Service, command: Callable[[], list[str]]) -> None:
    def check() -> dict:
        arguments = [*command(), "--compare-readers", "--json"]
        done = subprocess.run(arguments, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        report = json.loads(done.stdout)
        return report | {"findings": [one for one in report["findings"] if one["reason"] != "machine-problem"]}

    def differences() -> list[dict]:
        return [one for one in check()["findings"] if one["reason"] == "reader-differs"]

    login = service.create("shop", MYSQL, instances=2)
    login.sql("CREATE TABLE t (id INT PRIMARY KEY, body TEXT); INSERT INTO t VALUES (1, 'who will win')")
    wait_until("the readers are equal", lambda: not any("reader-" in one["reason"] for one in check()["findings"]))
    login.sql("SET innodb_ft_enable_stopword = OFF; CREATE FULLTEXT INDEX words ON t (body)")
    (found,) = wait_until("the difference is found", differences)
    equal((found["severity"], found["subject"]), ("critical", "shop"))
    contains(found["message"], "cluster shop: table `shop`.`t` on ", "differs from the writer in its index `words`")
    service.rds.reboot_db_instance(DBInstanceIdentifier=service.members("shop")[1])
    service.wait("shop")
    wait_until("the reboot has helped", lambda: not any("reader-" in one["reason"] for one in check()["findings"]))


def one_machine(binary: str) -> None:
    service = Service(binary)
    service.environment |= ENVIRONMENT
    with service:
        compare(service, lambda: [binary, "check", str(service.directory)])


def machines(binary: str) -> None:
    fleet = Fleet(binary)
    fleet.environment |= ENVIRONMENT
    with fleet:
        machine = fleet.machines["c"]
        compare(fleet, lambda: machine.command(binary, "check", machine.directory))


if __name__ == "__main__":
    if "machines" in sys.argv[2:] or len(sys.argv) == 2:
        isolate()
    run_scenarios(one_machine, machines)
