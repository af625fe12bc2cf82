"""Relays the published ports to the API and to the writer endpoints, which are on the loopback interface."""

import json
import subprocess
import time

from rds import API
from system import API_PORT, DIRECTORY, run


class Relays:
    def __init__(self, api: API) -> None:
        self.api = api
        links = json.loads(run("ip", "-json", "-4", "address", "show", "scope", "global"))
        # A listener on 0.0.0.0 would take the port away from the endpoints.
        self.addresses = [one["local"] for link in links for one in link.get("addr_info", []) if "local" in one]
        self.processes: dict[tuple[str, int, str], subprocess.Popen[bytes]] = {}
        self.targets: dict[int, str] = {}
        self.catalog_time = 0
        self.changed_at = self.next_read = 0.0

    def update(self) -> None:
        """Leads each port to the oldest cluster that has it. Established connections are kept."""
        now = time.monotonic()
        if (modified := (DIRECTORY / "catalog.json").stat().st_mtime_ns) != self.catalog_time:
            self.catalog_time, self.changed_at, self.next_read = modified, now, now
        if now >= self.next_read:
            found = sorted(self.api.describe("DBCluster"), key=lambda one: one.findtext("ClusterCreateTime", ""))
            self.targets = {int(one.findtext("Port", "")): one.findtext("Endpoint", "") for one in reversed(found)}
            # The API shows a change only after the file is durable, so it is read again at doubling intervals.
            self.next_read = now + (now - self.changed_at)
        wanted = {
            (address, port, target)
            for port, target in (self.targets | {API_PORT: "127.0.0.1"}).items()
            for address in [*self.addresses, "127.0.0.1"]
            if address != target
        }
        for relay, process in list(self.processes.items()):
            if relay not in wanted or process.poll() is not None:
                process.kill()
                self.processes.pop(relay).wait()
        for address, port, target in wanted - set(self.processes):
            listener = f"TCP4-LISTEN:{port},bind={address},fork,reuseaddr,nodelay,keepalive,backlog=1024"
            listener += ",keepidle=300,keepintvl=30,keepcnt=2"
            # MySQL must not take a client of a published port for one at 127.0.0.1.
            source = "" if address == "127.0.0.1" or port == API_PORT else ",bind=127.255.255.254"
            command = ["socat", "-b65536", listener, f"TCP4:{target}:{port},nodelay{source}"]
            self.processes[address, port, target] = subprocess.Popen(command, start_new_session=True)
