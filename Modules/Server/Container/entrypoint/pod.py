"""Runs a pod of the Helm chart as one machine of a service."""

import json
import time
from pathlib import Path

import default_version
import pod_keys
import pod_peers
import pod_values
import privileges
import rds
from pod_endpoints import HOSTS, EndpointServices
from release import Conflict, Object, Release
from system import DIRECTORY, FAILURES, READY, RUNTIME, VOLUME, Problem, Server, prepare_directories, repeat, run

# This file marks the volume of a pod that has left the service because the StatefulSet has shrunk.
LEFT = VOLUME / "left"


def serve(options: list[str]) -> int:
    if missing := privileges.missing_options():
        raise Problem(f"the pod must be privileged, on a node with FUSE; it lacks the effect of {' '.join(missing)}")
    prepare_directories()
    release = Release()
    settings = release.settings()
    keys = join(release, settings)
    default_version.use(keys.files[pod_keys.DEFAULT_VERSION])
    run("ip", "route", "replace", "local", settings["endpointNetwork"], "dev", "lo")
    # The container runtime can apply its setting again when it updates the container's resources.
    repeat("limit an out-of-memory kill to one process", 10, disable_group_kill)
    server = Server(
        f"--machine={RUNTIME}/etc/borealis/rds",
        "--listen=0.0.0.0",
        f"--tls-certificate={RUNTIME}/api.crt",
        f"--tls-key={RUNTIME}/api.key",
        f"--addresses={settings['endpointNetwork']}",
        f"--hosts-file={HOSTS}",
        f"--endpoint-names={release.name}-*.{release.domain}",
        f"--backup-to={settings['backup']}",
        f"--key={settings['key'] or f'file:{RUNTIME}/storage.key'}",
        *options,
    )
    machine, api = Machine(release), rds.API(RUNTIME / "api-ca.crt")
    repeat("update the Services", 0.5, machine.endpoints.update)
    repeat("apply the values", 10, lambda: pod_values.apply(release, api) if machine.is_leader() else None)
    repeat("protect the keys", 10, keys.protect)
    repeat("check the other pods", pod_peers.PROBE_INTERVAL, pod_peers.Peers(release).check)
    repeat("become ready yet", 2, machine.become_ready)
    server.wait_until()
    if server.is_stopping:
        machine.prepare_to_stop()
    return server.stop()


def join(release: Release, settings: Object) -> pod_keys.Keys:
    while True:
        try:
            keys = pod_keys.install(release, settings)
            break
        except Conflict as conflict:
            print(f"Waiting for the other pods: {conflict}")
            time.sleep(1)
    run("borealis", "join", RUNTIME / f"{release.pod}.pem", "--root", RUNTIME)
    return keys


def disable_group_kill(root: Path = Path("/")) -> None:
    """On cgroup v2, the kubelet has Linux kill all processes of a container when one query exhausts its memory."""
    for line in (root / "proc/self/cgroup").read_text().splitlines():
        # A privileged container usually sees all control groups of its node, so its own is not the topmost one.
        if line.startswith("0::/"):
            setting = root / "sys/fs/cgroup" / line.removeprefix("0::/") / "memory.oom.group"
            if setting.exists() and setting.read_text().strip() != "0":
                setting.write_text("0")


class Machine:
    def __init__(self, release: Release) -> None:
        self.release = release
        self.endpoints = EndpointServices(release, self.is_leader)

    def status(self) -> tuple[Object, list[str]]:
        """Returns the leader's view of this machine, and the clusters that lack a copy."""
        status = json.loads(run("borealis", "machine", "list", DIRECTORY, "--json"))
        own: Object = next((one for one in status["machines"] if one["record"]["name"] == self.release.pod), {})
        return own, status["degraded"]

    def is_leader(self) -> bool:
        return bool(self.status()[0].get("isLeader"))

    def become_ready(self) -> bool:
        """A pod stays ready from then on, because the loss of another pod must not remove it from the Services."""
        if LEFT.exists():
            run("borealis", "machine", "remove", DIRECTORY, self.release.pod, "--cancel")
            LEFT.unlink()
        own, degraded = self.status()
        if not own.get("responds") or not self.endpoints.rules:
            raise Problem("the machine has not joined the service")
        # After a restart of all pods, one cluster that cannot be repaired must not make the others unreachable.
        if degraded and self.release.others_serve():
            raise Problem(f"these clusters lack a copy: {', '.join(degraded[:10])}")
        READY.touch()
        return True

    def prepare_to_stop(self) -> None:
        # The nodes need a moment to stop sending new connections to this pod.
        time.sleep(2)
        try:
            if (
                self.release.ordinal >= 3
                and 3 <= self.release.stateful_set()["spec"]["replicas"] <= self.release.ordinal
            ):
                print("The StatefulSet has shrunk, so the copies of this pod move to the other pods.")
                LEFT.touch()
                run("borealis", "machine", "remove", DIRECTORY, self.release.pod, timeout=None)
        except FAILURES as error:
            print(f"warning: this pod stays a machine of the service: {error}")
