"""Makes each endpoint a Service of Kubernetes.

Each Service has a target port of its own, which every pod translates to the address and the port on which its gateway
serves that endpoint. The translation keeps the client's address, so security groups apply.
"""

import fcntl
import time
import zlib
from collections.abc import Callable

from release import Object, Release
from system import RUNTIME, Problem, run

HOSTS = RUNTIME / "hosts"
TARGET_PORTS = range(10000, 20000)
# The address of each endpoint by the name of its Service, and its port if the gateway listens on it.
Endpoints = dict[str, tuple[str, int | None]]


def local_endpoints() -> Endpoints:
    with HOSTS.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        rows = [words for line in file if len(words := line.partition("#")[0].split()) > 1]
    listeners = (line.split()[3].rpartition(":") for line in run("ss", "-Hltn4").splitlines())
    ports = {address: int(port) for address, _, port in listeners}
    return {name.partition(".")[0]: (address, ports.get(address)) for address, name, *_ in rows}


def wanted_ports(endpoints: Endpoints, existing: dict[str, Object]) -> dict[str, Object]:
    """Returns the port and the target port of each Service."""
    holders = {ports["targetPort"]: name for name, ports in existing.items() if ports["targetPort"] in TARGET_PORTS}
    targets = {name: port for port, name in holders.items()}
    for name in sorted(set(endpoints) - set(targets)):
        # The search begins at a hash, so that a port that other pods may still translate is rarely the next choice.
        first = zlib.crc32(name.encode()) % len(TARGET_PORTS)
        free = next((port for port in [*TARGET_PORTS[first:], *TARGET_PORTS[:first]] if port not in holders), None)
        if free is None:
            raise Problem(f"a release can have at most {len(TARGET_PORTS)} endpoints")
        holders[free], targets[name] = name, free
    # A Service is created before its port is known, so that its name resolves as soon as the cluster is available.
    return {
        name: {"port": port or existing.get(name, {}).get("port", 5432), "targetPort": targets[name]}
        for name, (_, port) in endpoints.items()
    }


class EndpointServices:
    def __init__(self, release: Release, is_leader: Callable[[], bool]) -> None:
        self.release, self.is_leader = release, is_leader
        self.services: dict[str, Object] = {}
        self.endpoints: Endpoints | None = None
        self.next_check, self.delay = 0.0, 0.0
        self.rules = ""

    def update(self) -> None:
        """Follows a change of the endpoints at once, and checks the Services at growing intervals afterwards."""
        if not HOSTS.exists():
            return
        if (endpoints := local_endpoints()) != self.endpoints:
            self.endpoints, self.delay = endpoints, 0.5
            if self.rules:
                self.translate(endpoints)
        elif time.monotonic() < self.next_check:
            return
        self.next_check, self.delay = time.monotonic() + self.delay, min(self.delay * 1.5, 15)
        self.services = {
            name: {key: service["spec"]["ports"][0][key] for key in ("port", "targetPort")}
            for name, service in self.release.select("services", "endpoint").items()
        }
        self.translate(endpoints)
        # The hosts file of any other machine can be out of date.
        if (wanted := wanted_ports(endpoints, self.services)) != self.services and self.is_leader():
            self.write(wanted)

    def write(self, wanted: dict[str, Object]) -> None:
        release, problems = self.release, []
        for name in sorted(self.services | wanted):
            spec = {"selector": release.labels("machine"), "ports": [{"name": "sql"} | wanted.get(name, {})]}
            try:
                if name not in wanted:
                    release.request("DELETE", f"services/{name}")
                elif name not in self.services:
                    release.request("POST", "services", {"metadata": release.metadata(name, "endpoint"), "spec": spec})
                elif wanted[name] != self.services[name]:
                    release.request("PATCH", f"services/{name}", {"spec": spec})
            except Problem as problem:
                problems.append(str(problem))
        if problems:
            print(f"warning: cannot update the Services: {'; '.join(problems[:3])}")

    def translate(self, endpoints: Endpoints) -> None:
        """Replaces the rules in one transaction, which does not affect established connections."""
        wanted = wanted_ports(endpoints, self.services)
        elements = ", ".join(
            f"{ports['targetPort']} : {endpoints[name][0]} . {ports['port']}" for name, ports in sorted(wanted.items())
        )
        rule = f"dnat ip addr . port to tcp dport map {{ {elements} }};" if elements else ""
        chain = f"chain endpoints {{ type nat hook prerouting priority dstnat; {rule} }}"
        rules = f"table ip borealis\ndelete table ip borealis\ntable ip borealis {{ {chain}; }}\n"
        if rules != self.rules:
            run("nft", "--file", "-", text=rules)
            self.rules = rules
