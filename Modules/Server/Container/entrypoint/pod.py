"""Runs a pod of the Helm chart as one machine of a service."""

import json
import time
from pathlib import Path

import default_version
import pod_keys
import pod_peers
import pod_settings
import pod_stop
import pod_values
import privileges
import rds
from pod_endpoints import HOSTS, EndpointServices
from release import Conflict, Object, Release
from system import DIRECTORY, FAILURES, READY, RUNTIME, VOLUME, Problem, Server, prepare_directories, repeat, run

# This file marks the volume of a pod that has left the service because the StatefulSet has shrunk.
LEFT = VOLUME / "left"
# The seconds between two checks of a pod that has been ready.
COPIES_INTERVAL = 10


def serve(options: list[str]) -> int:
    if missing := privileges.missing_options():
        raise Problem(f"the pod must be privileged, on a node with FUSE; it lacks the effect of {' '.join(missing)}")
    prepare_directories()
    release = Release()
    pod_settings.block_unmounted_claim()
    keys, settings = join(release, release.settings())
    for refusal in settings.refusals:
        print(f"warning: {refusal}")
    default_version.use(keys.files[pod_keys.DEFAULT_VERSION])
    run("ip", "route", "replace", "local", settings.values["endpointNetwork"], "dev", "lo")
    # The container runtime can apply its setting again when it updates the container's resources.
    repeat("limit an out-of-memory kill to one process", 10, disable_group_kill)
    server = Server(
        f"--machine={RUNTIME}/etc/borealis/rds",
        "--listen=0.0.0.0",
        f"--tls-certificate={RUNTIME}/api.crt",
        f"--tls-key={RUNTIME}/api.key",
        f"--hosts-file={HOSTS}",
        f"--endpoint-names={release.name}-*.{release.domain}",
        *settings.options(),
        *options,
    )
    machine, api = Machine(release, settings, options), rds.API(RUNTIME / "api-ca.crt")
    repeat("update the Services", 0.5, machine.endpoints.update)
    repeat("apply the values", 10, lambda: pod_values.apply(release, api) if machine.is_leader() else None)
    repeat("protect the keys", 10, keys.protect)
    repeat("check the other pods", pod_peers.PROBE_INTERVAL, pod_peers.Peers(release).check)
    repeat("be ready", 2, machine.update_readiness)
    server.wait_until()
    if server.is_stopping:
        machine.prepare_to_stop(server)
    return server.stop()


def join(release: Release, declared: Object) -> tuple[pod_keys.Keys, pod_settings.Settings]:
    while True:
        try:
            keys = pod_keys.install(release, declared)
            settings = pod_settings.adopt(release, declared)
            break
        except Conflict as conflict:
            print(f"Waiting for the other pods: {conflict}")
            time.sleep(1)
    run("borealis", "join", RUNTIME / f"{release.pod}.pem", "--root", RUNTIME)
    return keys, settings


def disable_group_kill(root: Path = Path("/")) -> None:
    """On cgroup v2, the kubelet has Linux kill all processes of a container when one query exhausts its memory."""
    for line in (root / "proc/self/cgroup").read_text().splitlines():
        # A privileged container usually sees all control groups of its node, so its own is not the topmost one.
        if line.startswith("0::/"):
            setting = root / "sys/fs/cgroup" / line.removeprefix("0::/") / "memory.oom.group"
            if setting.exists() and setting.read_text().strip() != "0":
                setting.write_text("0")


class Machine:
    def __init__(self, release: Release, settings: pod_settings.Settings, options: list[str]) -> None:
        self.release, self.settings, self.options = release, settings, options
        self.endpoints = EndpointServices(release, self.is_leader)
        self.has_been_ready, self.is_leaving, self.next_check = False, False, 0.0

    def status(self) -> tuple[dict[str, Object], Object]:
        """Returns the leader's view of each machine by its name, and of the whole service."""
        status = json.loads(run("borealis", "machine", "list", DIRECTORY, "--json"))
        return {one["record"]["name"]: one for one in status["machines"]}, status

    def is_leader(self) -> bool:
        return bool(self.status()[0].get(self.release.pod, {}).get("isLeader"))

    def update_readiness(self) -> None:
        if not self.has_been_ready:
            self.become_ready()
        elif time.monotonic() >= self.next_check or not READY.exists():
            self.next_check = time.monotonic() + COPIES_INTERVAL
            self.follow_own_copies()

    def become_ready(self) -> None:
        if LEFT.exists() and not self.is_leaving:
            run("borealis", "machine", "remove", DIRECTORY, self.release.pod, "--cancel")
            LEFT.unlink()
        machines, status = self.status()
        if not machines.get(self.release.pod, {}).get("responds") or not self.endpoints.rules:
            raise Problem("the machine has not joined the service")
        # After a restart of all pods, one cluster that cannot be repaired must not make the others unreachable.
        if self.release.others_serve():
            if degraded := status["degraded"]:
                raise Problem(f"these clusters lack a copy: {', '.join(degraded[:10])}")
            pod_settings.check_key_names(status.get("keyNames", []), self.options)
            pod_settings.check(self.settings, (RUNTIME / f"{self.release.pod}.pem").read_text())
        READY.touch()
        self.has_been_ready = True

    def follow_own_copies(self) -> None:
        """Makes the disruption budget count a pod whose storage has failed.

        The loss of another pod does not matter here, because it must not remove this one from the Services.
        """
        try:
            (DIRECTORY / "disk.json").read_bytes()
        except OSError:
            # The command that asks the leader needs this file.
            lacking = {self.release.pod}
        else:
            lacking = {name for name, machine in self.status()[0].items() if machine.get("lacksCopies")}
        if self.release.pod in lacking and set(self.release.serving_peers()) - lacking:
            READY.unlink(missing_ok=True)
            raise Problem("its storage does not work; `borealis machine list` in another pod shows the cause")
        READY.touch()

    def prepare_to_stop(self, server: Server) -> None:
        # The nodes need a moment to stop sending new connections to this pod.
        time.sleep(2)
        if self.leave():
            return
        try:
            pod_stop.wait_for_other_zones(self.release, lambda: server.process.poll() is None)
        except FAILURES as error:
            print(f"warning: this pod stops without waiting for the others: {error}")

    def leave(self) -> bool:
        """Removes the machine from the service if the StatefulSet has shrunk, and returns whether it has done so."""
        try:
            if (
                self.release.ordinal >= 3
                and 3 <= self.release.stateful_set()["spec"]["replicas"] <= self.release.ordinal
            ):
                print("The StatefulSet has shrunk, so the copies of this pod move to the other pods.")
                self.is_leaving = True
                LEFT.touch()
                run("borealis", "machine", "remove", DIRECTORY, self.release.pod, timeout=None)
                return True
        except FAILURES as error:
            print(f"warning: this pod stays a machine of the service: {error}")
        return False
