#!/usr/bin/env python3
"""Runs one sequence, and prints a JSON object for each step. run.py starts it in namespaces of its own."""

import json
import os
import random
import sys
import time
import traceback
from collections.abc import Iterator

from deployment import Deployment, Operation  # isort: skip
import api_access  # noqa: F401
import api_deployments  # noqa: F401
import api_keys  # noqa: F401
import api_operations  # noqa: F401
import api_settings  # noqa: F401
import cluster_commands  # noqa: F401
import console_operations  # noqa: F401
import damage_commands  # noqa: F401
import history_commands  # noqa: F401
import standby_operations  # noqa: F401
from command_line import CommandLine
from history import Violation
from rds_api import API
from service_machines import Machines


def emit(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


def random_steps(deployment: Deployment, seed: int, count: int) -> Iterator[tuple[Operation, int]]:
    """Chooses among the operations that apply. Each sequence favors two topics, so that their features meet often."""
    generator = random.Random(seed)
    operations = sorted(deployment.operations.values(), key=lambda operation: operation.name)
    favored = generator.sample(sorted({one.topic for one in operations if one.when(deployment)}), 2)
    for _ in range(count):
        possible = [operation for operation in operations if operation.when(deployment)]
        weights = [one.weight * (4 if one.topic in favored else 1) for one in possible]
        yield generator.choices(possible, weights)[0], generator.randrange(360)


def given_steps(deployment: Deployment, steps: list[str]) -> Iterator[tuple[Operation, int]]:
    """Leaves out the steps that do not apply, so that any part of a sequence is a sequence."""
    for step in steps:
        name, _, number = step.partition(":")
        if deployment.operations[name].when(deployment):
            yield deployment.operations[name], int(number or 0)
        else:
            emit(skipped=step)


def main(binary: str, setup: str, *words: str) -> None:
    layout, engine, variant = setup.split("/")
    deployment = {"api": API, "service": Machines}.get(layout, CommandLine)(binary, layout, engine, int(variant))
    emit(directory=str(deployment.work))
    try:
        deployment.create()
        deployment.verify()
        is_random = words[:1] == ("random",)
        steps = random_steps(deployment, *map(int, words[1:])) if is_random else given_steps(deployment, list(words))
        for operation, number in steps:
            emit(step=f"{operation.name}:{number}")
            began = time.monotonic()
            refusal = deployment.step(operation, number)
            emit(seconds=time.monotonic() - began, refusal=refusal)
        emit(passed=True)
    except Violation as violation:
        emit(rule=violation.rule, details=str(violation))
    except Exception as error:
        emit(rule=f"no step raises {type(error).__name__}", details=traceback.format_exc())
    # The end of the namespace ends all processes and mounts.
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])
