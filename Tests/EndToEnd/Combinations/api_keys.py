"""The rotation and the withdrawal of a service's keys."""

import json
from pathlib import Path

from deployment import Refused, pick
from history import require
from rds_api import API, operation

from api_operations import is_alone, open_copy, snapshots, start_restore  # isort: skip


def check_everything_opens(d: API) -> None:
    """Starts the clusters again, and restores every snapshot."""
    d.kill_clusters()
    d.keep_clients_writing()
    d.settle()
    for point in snapshots(d):
        cluster = start_restore(d, point)
        open_copy(d, cluster, point)
        d.delete(cluster)


@operation("keys", weight=2, when=lambda d: d.is_encrypted)
def rotate_key(d: API, number: int) -> None:
    """Replaces the default key, the named one or both, and discards the former ones as soon as that is allowed."""
    # A volume in Ceph is rewrapped only while its cluster runs.
    is_stopped = bool(number % 2) and is_alone(d) and not d.is_in_ceph
    if is_stopped:
        d.on(d.production, "stop_db_cluster")
        d.settle(status="stopped")
    former = {name: d.keys[name] for name in pick((["orders"], ["default"], ["orders", "default"]), number // 2)}
    d.set_keys(list(former))
    d.restart_with_options()
    if number % 5 == 0:
        d.restart_service()

    def discard() -> None:
        report = json.loads(d.tool("key", "status", d.service.directory, "--json"))
        allowed = [one["key"] for one in report["keys"] if one["mayBeDiscarded"]]
        require(set(former.values()) <= set(allowed), "a rotation ends", report)

    d.eventually(discard, "a rotation ends")
    for key in former.values():
        Path(key.removeprefix("file:")).unlink()
    if is_stopped:
        d.settle(status="stopped")
        d.on(d.production, "start_db_cluster")
        d.settle()
    check_everything_opens(d)


@operation("keys", when=lambda d: d.is_encrypted)
def withdraw_key(d: API, number: int) -> None:
    """The named key is missing while the service, and sometimes its clusters, start again."""
    key = Path(d.keys["orders"].removeprefix("file:"))
    away = key.rename(key.with_suffix(".away"))
    if number % 2:
        d.kill_clusters()
    d.restart_service(is_healthy=False)
    d.eventually(lambda: d.describe(d.production), "a named key affects only its clusters")

    def is_reported() -> None:
        try:
            said = d.tool("check", d.service.directory, "--min-free", "1GB")
        except Refused as refusal:
            said = str(refusal)
        require(str(key) in said, "check names a key that does not work", said)

    d.eventually(is_reported)
    away.rename(key)
    d.keep_clients_writing()
    d.settle()
    check_everything_opens(d)
