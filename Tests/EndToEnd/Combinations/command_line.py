"""Clusters that the `borealis` command runs: on one machine, on node processes, on three hosts, or in two Regions."""

import datetime
import json
import re
import shutil
import time
from pathlib import Path
from typing import Any

import outside_operations  # noqa: F401
import sql_operations
from deployment import CLIENT_ADDRESS, OUTSIDE_ADDRESS, PATIENCE, Deployment, Operation, Refused, pick, registering
from history import Point, require
from sessions import Target, create_schema, is_admitted, query, read_state
from support.hosts import Machine, Place

LAYOUTS = ("single", "nodes", "hosts", "regions")
OPERATIONS: dict[str, Operation] = dict(sql_operations.OPERATIONS)
operation = registering(OPERATIONS)
Settings = dict[str, Any]
CREDENTIALS = """\
[all]
aws_access_key_id = BRLSALL
aws_secret_access_key = all-secret
[reports]
aws_access_key_id = BRLSREPORTS
aws_secret_access_key = reports-secret
"""
RESTRICTION = "database_users = reports\n"
# These operations must work during a blue/green deployment, and must not prevent a switch.
HARMLESS_FOR_STANDBY = {"failover", "kill-instance", "kill", "restart", "snapshot", "query-the-past", "lose-zone"}
HARMLESS_FOR_STANDBY |= {"invalid-request", "switch-to-standby", "finish-deployment"}


def text_of(moment: float) -> str:
    return datetime.datetime.fromtimestamp(moment, datetime.timezone.utc).isoformat(timespec="microseconds")


def reported_time(said: str) -> float:
    """The last time in UTC that a command has printed."""
    found = re.findall(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}) UTC, LSN", said)
    require(found, "a copy reports its time", said)
    return datetime.datetime.fromisoformat(found[-1] + "+00:00").timestamp()


class CommandLine(Deployment):
    operations = OPERATIONS

    def __init__(self, binary: str, layout: str, engine: str, variant: int) -> None:
        super().__init__(binary, layout, engine, variant)
        self.master_user = "postgres" if self.is_postgresql else "admin"
        self.has_six_copies |= layout in ("nodes", "hosts")
        if self.has_plugins:
            self.fleet.backup = f"mine://{self.fleet.backup}"
        self.authority = str(self.work / "trusted.crt")
        self.credentials = self.work / "credentials"
        self.are_credentials_valid = True
        # The directories that run instances. The first one is production, or the primary Region.
        self.places: list[Place] = []
        self.lost: Place | None = None
        self.machines: list[Machine] = []
        self.chosen: dict[Place, Settings] = {}
        self.addresses: dict[Place, list[str]] = {}
        self.is_clone = False
        # The other side of a blue/green deployment, and the number of the step that created it.
        self.standby: Place | None = None
        self.standby_version, self.standby_snapshot, self.standby_since = "", "", 0

    # Creation.

    def new_key(self) -> str:
        path = self.work / f"{next(self.writers.numbers)}.key"
        self.tool("key", "create", path)
        return f"file:{path}"

    def options(self, key: str | None) -> list[str]:
        """The options of every new directory. Access rules are not among them, because they must be inherited."""
        options = ["--backup-window", "3d", "--tier", "io-optimized", "--set", "balancing=least-connections"]
        options += ["--key", key] if key else []
        options += ["--max-reader-lag", "20s", "--set", "healthChecks.drainMilliseconds=1100"] * self.has_features
        options += ["--set", "localCache=64MiB"] * self.has_features
        options += ["--backup-spool"] if self.has_features and self.layout == "regions" else []
        if self.has_features and self.engine in ("sqlite", "postgresql"):
            options += ["--parallel-query", "--model", "small=openai:http://127.0.0.1:9/v1,model=small"]
            options += [] if self.is_server else ["--multiple-writers", "--audit-sql"]
        if self.has_plugins:
            options[options.index("balancing=least-connections")] = "balancing=mine"
            options += ["--class", "mine", "--set", f"backend=mine:{self.work}/backend{next(self.writers.numbers)}"]
        return options + ["--storage", "rados:borealis"] * self.is_in_ceph + self.replication_options()

    def create(self) -> None:
        self.credentials.write_text(CREDENTIALS + RESTRICTION)
        key = self.new_key() if self.is_encrypted else None
        self.first_options = self.options(key) + (["--engine-version", self.version] if self.version else [])
        access = ["--allow", CLIENT_ADDRESS] * (self.has_features and self.is_server)
        access += ["--iam-credentials", str(self.credentials)] * self.has_tokens
        if self.layout in ("nodes", "hosts"):
            self.fleet.join()
            self.machines = self.fleet.machines
        if self.layout == "hosts":
            self.places = list(self.machines)
            for machine in self.machines:
                machine.start("etcd", "node", "control")
                machine.start("host", options=self.first_options + access)
        else:
            self.first_options += ["--name", "orders", "--engine", self.engine, "--backup-to", self.fleet.backup]
            self.first_options += ["--port", "5432"] * self.is_server
            if self.layout == "nodes":
                for machine in self.machines:
                    machine.start("node")
                nodes = ",".join(f"{machine.address}:7400" for machine in self.machines)
                self.first_options += ["--nodes", nodes, "--bundle", f"{self.work}/keys/shop.pem"]
            self.places = [self.region("a") if self.layout == "regions" else self.fleet.place("orders")]
            self.start(self.places[0], *self.first_options, *access, *self.region_options(self.places[0]))
        for place in self.places:
            self.adopt(place)
        self.trust(self.places[0])
        wanted = {"backup": self.fleet.backup, "window": 3 * 86400, "tier": "ioOptimized", "key": key}
        self.choose(**wanted, tokens=self.has_tokens, copies=self.copies)
        self.eventually(self.readers)
        create_schema(self.master(), self.has_tokens)
        if self.is_postgresql:
            self.ask(self.places[0], "parameters", "set", "wal_level=logical", "max_prepared_transactions=8")
            self.ask(self.places[0], "patch")
        self.writers.begin_epoch(self.eventually(lambda: read_state(self.writer())))
        if self.layout == "regions":
            self.add_region("b")

    def region(self, machine: str) -> Place:
        return self.fleet.place(f"{machine}{next(self.writers.numbers)}", self.fleet.network.inside(machine))

    def region_options(self, place: Place) -> list[str]:
        if self.layout != "regions":
            return []
        return ["--region", place.name, "--listen", self.region_address(place), "--insecure"]

    def region_address(self, place: Place) -> str:
        return f"{self.fleet.network.addresses[place.name[0]]}:7500"

    def add_region(self, machine: str) -> None:
        primary, place = self.places[0], self.region(machine)
        key = self.new_key() if self.is_encrypted else None
        options = [*self.options(key), *self.region_options(place), "--backup-to", self.fleet.backup]
        self.start(place, "--follow", self.region_address(primary), *options)
        self.places.append(place)
        self.adopt(place)
        self.choose(place, key=key, **{name: self.chosen[primary][name] for name in ("allow", "copies", "tokens")})

    def start(self, place: Place, *options: str) -> None:
        """Starts what does not run in a directory or on a machine."""
        self.fleet.unmount(place.directory)
        if isinstance(place, Machine):
            services = [service for service in place.commands if service not in place.running]
            for service in services:
                place.start(service)
        else:
            place.launch("up", [self.binary, "up", place.directory, *(options or ["--existing"])])
            self.eventually(lambda: self.report(place))

    def stop(self, place: Place) -> None:
        process = place.running.pop("up")
        self.ask(place, "down")
        require(process.wait(PATIENCE) == 0, "a cluster stops in order", place.said("up")[-1000:])

    def adopt(self, place: Place) -> None:
        """Takes the present settings and the address of a directory as the user's choice."""
        self.chosen[place] = self.eventually(lambda: self.settings(place))
        self.addresses[place] = [self.eventually(lambda: self.address(place))]

    def trust(self, place: Place) -> None:
        """Gives the application the authority and the password of a new cluster."""
        if self.is_server:
            self.trust_authority(place)
            self.password = self.eventually(lambda: self.ask(place, "secrets password")).strip()

    def trust_authority(self, place: Place) -> None:
        path = Path(self.eventually(lambda: self.report(place))["certificateAuthority"])
        self.eventually(lambda: require(path.exists(), "secrets reach every host", path))
        shutil.copy(path, self.authority + ".new")
        Path(self.authority + ".new").replace(self.authority)

    # Observations.

    def ask(self, place: Place, command: str, *arguments: object, text: str = "") -> str:
        try:
            return self.tool(*command.split(), place.directory, *arguments, text=text, prefix=place.prefix)
        except Refused as failure:
            # A change of access fails while a host cannot confirm it, and says that it applies nevertheless.
            if self.lost and "the change is stored" in str(failure):
                return str(failure)
            raise

    def report(self, place: Place) -> dict[str, Any]:
        status = place.status()
        require(status, "the cluster answers", f"{place.name} has no status")
        return status

    def address(self, place: Place) -> str:
        if not self.is_server:
            return place.directory
        found = [one.get("address") for one in self.report(place)["endpoints"] if one["name"] == "cluster"]
        require(any(found), "the cluster answers", f"{place.name} has no endpoint")
        return found[0]

    def instances(self, place: Place, status: dict[str, Any] | None = None) -> list[dict[str, Any]]:
        everywhere = (status or self.report(place))["instances"]
        return [one for one in everywhere if self.layout != "hosts" or one.get("host", place.name) == place.name]

    def settings(self, place: Place) -> Settings:
        status = self.report(place)
        require("redundancy" in status and "backup" in status, "the cluster answers", f"{place.name} has no writer")
        file = json.loads(Path(place.directory, "cluster.json").read_text())
        security, custom = status.get("security", {}), [one for one in status["endpoints"] if "kind" in one]
        return {
            "copies": status["redundancy"]["requiredCopies"],
            "storage": sorted({node.get("address", "local files") for node in status["nodes"]}),
            "backup": status["backup"].get("place"),
            "window": status["backup"].get("windowSeconds"),
            "scrub": status["backup"].get("scrubDays"),
            "tier": status.get("storageTier"),
            "instances": {
                one["identifier"]: (one["size"].split()[0], one["tier"]) for one in self.instances(place, status)
            },
            "endpoints": {one["name"]: one["kind"] for one in custom},
            "proxy": status.get("proxy", {}).get("mode"),
            "key": security.get("key"),
            "allow": security.get("allowedNetworks") and sorted(security["allowedNetworks"]),
            "tokens": bool(security.get("acceptsIAMTokens")),
            "features": {name: file.get(name) for name in ("models", "parallelQuery", "multipleWriters", "auditSQL")}
            | {"readerLag": file.get("maxReaderLag")},
        }

    def choose(self, place: Place | None = None, **values: object) -> None:
        for one in [place] if place else self.places:
            self.chosen[one] = self.chosen[one] | values

    def running(self) -> list[Place]:
        return [place for place in self.places if place is not self.lost]

    def any_place(self, number: int) -> Place:
        return pick(self.running(), number)

    def sharing(self, place: Place) -> list[Place]:
        """The directories that share the volume and its settings with this one."""
        return self.places if self.layout == "hosts" else [place]

    def source(self) -> Place:
        """A directory of production, for commands that read its backup."""
        return self.running()[0]

    def targets(self) -> list[Target]:
        return [Target(self.engine, at, self.authority) for place in self.running() for at in self.addresses[place]]

    def readers(self) -> list[Target]:
        found = []
        for place in self.running():
            for one in self.instances(place):
                name, state = one["identifier"], one["state"]
                require(state in ("available", "paused"), "every instance is available", f"{name} is {state}")
                if one["role"] == "reader" and state == "available":
                    address = one["address"] if self.is_server else place.directory
                    found.append(Target(self.engine, address, self.authority, name))
        return found

    def directories(self) -> list[str]:
        return [place.directory for place in self.running()]

    def is_paused(self) -> bool:
        return bool(self.report(self.places[0]).get("isPaused"))

    def current_point(self) -> Point:
        now = time.time()
        return Point(text_of(now), self.writers.epoch, now, now, self.version)

    def has_only_rows(self) -> bool:
        return self.standby is not None

    def may_refuse(self, operation: Operation) -> bool:
        if self.standby and operation.name == "switch-to-standby":
            return self.is_standby_in_doubt()
        return bool(self.repair or self.standby and operation.name not in HARMLESS_FOR_STANDBY)

    def allows_partners(self) -> bool:
        return not self.standby and not self.should_be_paused

    def is_standby_in_doubt(self) -> bool:
        """Whether something has happened during the deployment that replication may not carry."""
        return not set(self.performed[self.standby_since + 1 :]) <= HARMLESS_FOR_STANDBY

    # Rules.

    def check_settings(self) -> None:
        for place in self.running():
            found, wanted = self.settings(place), self.chosen[place]
            wrong = [f"{name} is {found[name]}, not {wanted[name]}" for name in wanted if found[name] != wanted[name]]
            require(not wrong, "settings are those chosen", f"{place.name}: {'; '.join(wrong)}")

    def check_access(self) -> None:
        super().check_access()
        # The other layouts listen only on the loopback interface.
        for place in self.running() if self.layout in ("hosts", "regions") else []:
            allowed = self.chosen[place]["allow"]
            targets = [Target(self.engine, address, self.authority) for address in self.addresses[place]]
            self.check_outsider(targets, allowed is None or f"{OUTSIDE_ADDRESS}/32" in allowed)
        if self.has_tokens:
            login = self.token_login("payroll", "BRLSREPORTS", "reports-secret")
            require(
                not is_admitted(login), "whoever is locked out stays locked out", "a key that is limited to reports"
            )
            if self.are_credentials_valid:
                login = self.token_login("payroll", "BRLSALL", "all-secret")
                self.eventually(lambda: query(login, "SELECT 1"), "a user with access is admitted")

    def check_health(self) -> None:
        rule = "check reports a problem if and only if there is one"
        for place in self.running():
            findings = self.findings(place.directory)
            if "damage-node" in self.performed:
                # A node that is whole again warns about its disk until it restarts.
                findings = [line for line in findings if "of them were repaired from its peers" not in line]
            if self.layout != "hosts" and self.chosen[place]["endpoints"] == {"reports": "reader"}:
                is_empty = len(self.chosen[place]["instances"]) == 1 and place is self.places[0]
                others = [line for line in findings if "endpoint-empty" not in line]
                require((others != findings) == is_empty, rule, findings or "an endpoint has no member")
                findings = others
            if self.standby:
                about_standby = [line for line in findings if re.search("blue.green|standby", line)]
                require(about_standby or self.does_standby_follow(), rule, "the standby does not follow production")
                findings = [line for line in findings if not (self.is_standby_in_doubt() and line in about_standby)]
            # The storage of one Region is not the concern of another, and a slip in the credentials may be harmless.
            if (
                self.repair
                and place is not self.source()
                and self.layout == "regions"
                or not self.are_credentials_valid
            ):
                continue
            require(bool(findings) == bool(self.repair), rule, findings or "nothing was reported")

    def does_standby_follow(self) -> bool:
        """Whether the newest row has reached the standby."""
        assert self.standby
        newest = "SELECT max(n) FROM ledger"
        return query(self.target_at(self.standby), newest) == query(self.writer(), newest)

    def target_at(self, place: Place) -> Target:
        """The writer of a cluster other than production, with that cluster's own authority."""
        return Target(self.engine, self.address(place), self.report(place).get("certificateAuthority", ""))
