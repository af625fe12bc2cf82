"""Delays the stop of a deleted pod while the service cannot spare it.

Kubernetes applies the disruption budget only to evictions. A rollback deletes the highest outdated pod even if a lower
one is still catching up. The grace period is the only time that a pod has to wait for that one.
"""

import subprocess
import time
from collections.abc import Callable

from release import Denied, Missing, Release, is_serving
from system import DIRECTORY, FAILURES, READY

# These seconds of the grace period, or half of a short one, are left for moving the instances away.
STOP_TIME = 150
# The reservation only has to last until the other machines see that this one stops.
RESERVATION = "30s"


def wait_for_other_zones(release: Release, is_running: Callable[[], bool]) -> None:
    # A container that is stopped without a deletion, as at the shutdown of its node, may have much less time.
    own = release.select("pods", "machine").get(release.pod, {})
    grace = own.get("metadata", {}).get("deletionGracePeriodSeconds", 0)
    deadline, reported = time.monotonic() + max(grace - STOP_TIME, grace / 2), ""
    while is_running() and (remaining := deadline - time.monotonic()) > 0:
        try:
            reason = obstacle(release, remaining)
        except (Missing, Denied):
            # The release is being uninstalled.
            return
        except subprocess.TimeoutExpired:
            break
        except FAILURES as error:
            reason = str(error)
        if not reason:
            return
        if reason != reported:
            print(f"This pod delays its stop by up to {remaining:.0f} s. {reason}")
        reported = reason
        time.sleep(2)
    if reported:
        print("warning: this pod cannot wait any longer, so commits may stop until it is back")


def obstacle(release: Release, timeout: float) -> str:
    """Returns why this pod must keep running, or else an empty text."""
    stateful_set = release.stateful_set()
    replicas = stateful_set["spec"]["replicas"]
    others = [pod for name, pod in release.select("pods", "machine").items() if name != release.pod]
    if replicas < 3 or "deletionTimestamp" in stateful_set["metadata"]:
        return ""
    if all("deletionTimestamp" in pod["metadata"] for pod in others):
        return ""
    are_others_ready = sum(map(is_serving, others)) >= replicas - 1
    # If only this pod is not ready, the missing copies are its own.
    if are_others_ready and not READY.exists():
        return ""
    command = ["borealis", "maintenance", str(DIRECTORY), f"--reserve={RESERVATION}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False)
    # The code 2 means that the service has no leader, which the restart may be meant to repair.
    if done.returncode == 0 or done.returncode == 2 and are_others_ready:
        return ""
    return " ".join((done.stdout + done.stderr).split()) or f"`borealis maintenance` has exited with {done.returncode}."
