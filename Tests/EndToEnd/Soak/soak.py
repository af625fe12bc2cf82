#!/usr/bin/env python3
"""Takes a cluster and a global database through maintenance and failures under load, on containers with systemd.

The exit code is 1 if an acknowledged commit is lost, a refused one appears, a writer endpoint returns stale rows on a
machine that is not cut off, or a command does not do what the manual says. The script needs root, debootstrap and
systemd-container. With KEEP=1 in the environment, the machines and their journals are kept after a success.
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
import packages
from containers import Site, prepare_image
from reads import ReadLedger
from steps import DEPLOYMENTS, Deployment, Step, Trial
from support.checks import expect

STEPS = {name: step for deployment in DEPLOYMENTS for name, step in deployment.steps.items()}
DEFAULT_STEPS = (
    "upgrade rollback upgrade finish reboot replace power-cut partition add shutdown "
    "region-upgrade region-rollback region-upgrade switchover"
).split()
FENCING_SECONDS = 5
FAILOVER_SECONDS = {"sqlite": 5, "postgresql": 8}


def run_step(trial: Trial, deployment: Deployment, name: str, step: Step) -> list[str]:
    """Runs one step, checks the ledger, prints the measurements, and returns the targets that they miss."""
    ledger, engine, begin = trial.ledger, trial.site.engine, time.monotonic()
    trial.cut_off = None
    try:
        step.run(trial)
        deployment.settle(trial)
        ledger.check()
        stale = [(place, at) for place, at in ledger.stale if at >= begin]
        cut_off, cut_at = trial.cut_off or (None, begin)
        wrong = sorted({place for place, _ in stale if place != cut_off})
        expect(not wrong, f"the writer endpoint returned stale rows on {wrong}")
    except Exception as error:
        print(f"{engine}, {name}: {error!r}", flush=True)
        raise
    pause, limit = ledger.longest_wait(begin), step.pause or FAILOVER_SECONDS[engine]
    last_stale = max((at - cut_at for _, at in stale), default=0)
    reads = f"the last stale read was {last_stale:.1f} s after the cut" if stale else "no stale read"
    print(f"{engine}, {name}: {time.monotonic() - begin:.0f} s, longest pause {pause:.1f} s, {reads}", flush=True)
    measured = [("a pause", pause, limit), ("stale reads", last_stale, FENCING_SECONDS)]
    return [f"{engine}, {name}: {what} of {value:.1f} s > {most} s" for what, value, most in measured if value > most]


def soak(trial: Trial, deployment: Deployment, names: list[str]) -> list[str]:
    deployment.create(trial, trial.old if STEPS[names[0]].needs_release else trial.new)
    deployment.settle(trial)
    ledger = trial.ledger = ReadLedger(trial.site, trial.site.machines)
    ledger.check()
    missed = [miss for name in names for miss in run_step(trial, deployment, name, STEPS[name])]
    expect(ledger.checked_reads, "no read was checked")
    print(f"{trial.site.engine}: {len(ledger.acknowledged)} commits kept, {ledger.checked_reads} reads", flush=True)
    return missed


def terminate(*_: object) -> None:
    """Exits through the cleanup handlers, which a second signal must not interrupt."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    sys.exit("terminated")


def parse() -> argparse.Namespace:
    epilog = "steps:\n" + "\n".join(f"  {name:17}{step.run.__doc__}" for name, step in STEPS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=epilog, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("borealis", help="the current build")
    parser.add_argument("steps", nargs="*", default=DEFAULT_STEPS, help=f"default: {' '.join(DEFAULT_STEPS)}")
    parser.add_argument("--released", help="release 0.6.0, from Tests/EndToEnd/Upgrade/build-release.sh")
    parser.add_argument("--engine", choices=list(FAILOVER_SECONDS), help="default: one after the other")
    parser.add_argument("--image", type=Path, help="a folder in which the Debian system is kept from run to run")
    parser.add_argument("--check-times", action="store_true", help="also fail if a pause or the fencing is too long")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.steps if name not in STEPS]:
        parser.error(f"there is no step {', '.join(unknown)}")
    if not options.released and any(STEPS[name].needs_release for name in options.steps):
        parser.error("upgrades and rollbacks need --released")
    if os.geteuid():
        parser.error("containers need root")
    return options


def main() -> None:
    options = parse()
    if not os.environ.get("SOAK_MOUNTS"):
        # The mounts of the containers end with this namespace, even after kill -9.
        os.environ["SOAK_MOUNTS"] = "private"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])
    signal.signal(signal.SIGTERM, terminate)
    os.umask(0o022)
    missed = []
    with tempfile.TemporaryDirectory(prefix="soak.", dir="/var/tmp") as temporary:
        image, folder = (options.image or Path(temporary, "image")).resolve(), Path(temporary, "packages")
        prepare_image(image)
        packages.output("mount", "-t", "tmpfs", "none", "/run")
        new = packages.build(options.borealis, folder, is_released=False)
        old = options.released and packages.build(options.released, folder, is_released=True)
        runtimes = {packages.runtime(binary) for binary in (options.borealis, options.released) if binary}
        shared = [str(folder), *filter(None, runtimes)]
        for engine in [options.engine] if options.engine else FAILOVER_SECONDS:
            for deployment in DEPLOYMENTS:
                if names := [name for name in options.steps if name in deployment.steps]:
                    with Site(engine, deployment.machines, image, shared) as site:
                        missed += soak(Trial(site, new, old), deployment, names)
    for miss in missed:
        print(f"above the target: {miss}")
    if missed and options.check_times:
        sys.exit(1)


if __name__ == "__main__":
    main()
