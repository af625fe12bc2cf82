"""What all deployments have in common: the course of a step, and the rules that are checked after it."""

import contextlib
import ctypes
import math
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

from history import PREPARED, Epoch, Point, State, Violation, differences, require, summary
from sessions import Refusal, Target, connected, is_admitted, query, read_state
from support import ROOT
from support.credentials import token
from support.hosts import Fleet, Namespaces
from support.workload import UPGRADE_SOURCE, install, path_with_package
from writers import Writers

T = TypeVar("T")
# No step asserts a speed. This is the time after which a condition that has not come true counts as a violation.
PATIENCE = float(os.environ.get("BOREALIS_PATIENCE") or 240)
COMMAND_SECONDS = 600
OLD_VERSION, NEW_VERSION = UPGRADE_SOURCE[:2], "17"
CLIENT_ADDRESS, OUTSIDE_ADDRESS = "192.0.2.6", "192.0.2.5"
# These findings describe the machine that runs the test.
IGNORED_FINDINGS = "disk-nearly-full"


class Refused(Exception):
    """The product has declined an operation, and must have changed nothing."""


@dataclass(frozen=True)
class Operation:
    """A management operation. `run` takes the deployment and a number, from which it derives all its choices."""

    name: str
    run: Callable[[Any, int], None]
    topic: str
    when: Callable[[Any], object]
    may_refuse: Callable[[Any], object]
    # The operation is refused while a transaction is prepared, so the clients only insert rows.
    has_only_rows: bool
    # How often it is chosen. An operation that applies only after another one has a higher weight.
    weight: int


def registering(table: dict[str, Operation]) -> Callable[..., Callable[[T], T]]:
    """Returns a decorator that adds an operation to `table`."""

    def operation(
        topic: str,
        when: Any = lambda _: True,
        may_refuse: Any = lambda _: False,
        has_only_rows: bool = False,
        weight: int = 1,
    ) -> Callable[[T], T]:
        def add(run: Any) -> Any:
            name = run.__name__.replace("_", "-")
            table[name] = Operation(name, run, topic, when, may_refuse, has_only_rows, weight)
            return run

        return add

    return operation


def pick(choices: Any, number: int) -> Any:
    choices = list(choices)
    return choices[number % len(choices)]


class Network(Namespaces):
    """The machines a to d, a machine x that allow-lists lock out, and the machine of the driver and its clients."""

    def __init__(self) -> None:
        super().__init__("abcdxy")
        self.further = {name: self.addresses.pop(name) for name in "dxy"}
        self.enter("y")

    def enter(self, name: str) -> None:
        """Moves the calling thread, and the threads and processes that it starts afterwards, to a machine."""
        with open(f"/proc/{self.holders[name].pid}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                raise OSError(ctypes.get_errno(), "setns")

    @contextlib.contextmanager
    def outside(self) -> Iterator[None]:
        self.enter("x")
        try:
            yield
        finally:
            self.enter("y")


class Deployment:
    """Real clusters, and the model of what the user has chosen for them."""

    operations: dict[str, Operation]
    master_user: str

    def __init__(self, binary: str, layout: str, engine: str, variant: int) -> None:
        self.has_plugins, self.is_in_ceph = bool(variant & 128), bool(variant & 256)
        # The package has neither the example's plugins nor Ceph.
        if self.has_plugins or self.is_in_ceph:
            build = Path(os.environ.get("BUILD") or ROOT / ".build-tests/debug").resolve()
            binary = str(build / ("CustomCommand" if self.has_plugins else "borealis"))
        self.binary, self.layout, self.engine, self.variant = binary, layout, engine, variant
        self.is_server, self.is_postgresql = engine != "sqlite", engine == "postgresql"
        self.is_encrypted, self.has_six_copies = bool(variant & 1), bool(variant & 2)
        self.has_features, self.is_upgradable = bool(variant & 8), bool(variant & 16) and self.is_postgresql
        # The pinned build of OLD_VERSION lacks LDAP, which tokens need.
        self.has_tokens = bool(variant & 4) and self.is_server and not self.is_upgradable
        self.environment = {"BOREALIS_SHARED_IO": "off"} if variant & 64 else {}
        self.fleet = Fleet(binary, engine, Network, backup="backup")
        self.work = Path(self.fleet.work)
        if self.is_in_ceph:
            for action in ("start", "manager"):
                subprocess.run([ROOT / "Tests/EndToEnd/Ceph/cluster.sh", action, self.work / "ceph"], check=True)
            self.environment |= {"CEPH_CONF": f"{self.work}/ceph/ceph.conf", "CEPH_ARGS": "--id borealis"}
        os.environ.update(self.environment)
        self.writers = Writers(engine)
        self.password, self.retired_passwords = "", []
        self.version = max(os.listdir("/usr/lib/postgresql")) if self.is_postgresql else ""
        self.parameters: dict[str, str] = {}
        self.points: list[Point] = []
        # A fault that lasts until the operation `repair` calls this function.
        self.repair: Callable[[], None] | None = None
        self.should_be_paused = False
        # The names of the operations that were not refused.
        self.performed: list[str] = []
        # Further rules that hold from an operation on.
        self.rules: dict[str, Callable[[], None]] = {}
        # The outside servers with which production replicates: "publisher", "subscriber" or both.
        self.partners: set[str] = set()
        if self.is_upgradable:
            os.environ["PATH"], self.version = path_with_package(self.work), OLD_VERSION
            install(self.fleet, "17.9")

    @property
    def copies(self) -> int:
        return 3 if self.has_plugins else 6 if self.has_six_copies else 1

    def replication_options(self) -> list[str]:
        """The options that choose one copy, six full copies, or the default of three full and three tail copies."""
        if self.has_plugins:
            return ["--replication", "two-of-three"]
        if not self.has_six_copies:
            return ["--replication", "single"]
        return ["--replication", "aurora"] if self.variant & 32 else []

    # Each front end supplies these.

    def create(self) -> None:
        raise NotImplementedError

    def targets(self) -> list[Target]:
        """The addresses at which the application writes. They change only when the user moves the application."""
        raise NotImplementedError

    def readers(self) -> list[Target]:
        """Every reader. It raises a violation while an instance that should be available is not."""
        raise NotImplementedError

    def directories(self) -> list[str]:
        raise NotImplementedError

    def check_settings(self) -> None:
        raise NotImplementedError

    def check_health(self) -> None:
        for directory in self.directories():
            findings = self.findings(directory)
            require(
                bool(findings) == bool(self.repair), "check reports a problem if and only if there is one", findings
            )

    def is_paused(self) -> bool:
        raise NotImplementedError

    def current_point(self) -> Point | None:
        raise NotImplementedError

    def has_only_rows(self) -> bool:
        return False

    def may_refuse(self, operation: Operation) -> bool:
        return bool(self.repair)

    def allows_partners(self) -> bool:
        """Whether replication with an outside server can be set up now."""
        raise NotImplementedError

    def allow_logical_replication(self) -> None:
        """Sets the parameters of PostgreSQL that slots and subscriptions need, if the cluster lacks them."""

    # Helpers for operations.

    def tool(self, *words: object, text: str = "", prefix: Any = ()) -> str:
        command = [*prefix, self.binary, *map(str, words)]
        try:
            done = subprocess.run(
                command, input=text, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False
            )
        except subprocess.TimeoutExpired:
            raise Violation("no command hangs", words) from None
        said = done.stdout + done.stderr
        with (self.work / "commands.log").open("a") as log:
            print(time.strftime("%T"), "$ borealis", *words, f"[{done.returncode}]\n{said[:3000]}", file=log)
        require(0 <= done.returncode < 128, "no command crashes", f"{words}: {said}")
        if done.returncode:
            raise Refused(f"borealis {' '.join(map(str, words))}: {said.strip()}")
        return said

    def findings(self, directory: str, *options: str) -> list[str]:
        try:
            self.tool("check", directory, "--ignore", IGNORED_FINDINGS, "--timeout", "60s", *options)
        except Refused as refusal:
            return [line for line in str(refusal).splitlines()[1:] if not line.startswith("ignored")] or [str(refusal)]
        return []

    def eventually(self, condition: Callable[[], T], rule: str = "the cluster answers") -> T:
        """Repeats a check until it raises nothing."""
        deadline, delay = time.monotonic() + PATIENCE, 0.05
        while True:
            try:
                return condition()
            except (Violation, Refusal, Refused) as error:
                if time.monotonic() > deadline:
                    raise error if isinstance(error, Violation) else Violation(rule, error) from None
            self.check_services()
            time.sleep(delay := min(1.0, delay * 1.3))

    def check_services(self) -> None:
        for place in self.fleet.places:
            for service, process in list(place.running.items()):
                if service == "host" and process.poll() == 1:
                    # A host gives up while etcd or the storage nodes are slow to start, and its unit starts it again.
                    place.launch(service, *place.commands[service])
                elif process.poll() is not None:
                    raise Violation(
                        "no service ends", f"{service} of {place.name}, {process.poll()}: {place.said(service)[-1500:]}"
                    )

    def writer(self) -> Target:
        return self.targets()[0]

    def master(self) -> Target:
        return replace(self.writer(), user=self.master_user, password=self.password)

    def commit(self, statement: str, changes: dict[str, str | None], as_master: bool = False) -> None:
        """Runs a statement that an operation consists of, and that the product may refuse."""
        try:
            with connected(self.master() if as_master else self.writer()) as session:
                self.writers.commit(session, statement, changes)
        except Refusal as error:
            raise Refused(str(error)) from None

    def change_password(self, password: str, is_old_one_retired: bool = True) -> None:
        if is_old_one_retired:
            self.retired_passwords = [*self.retired_passwords, self.password][-3:]
        self.password = password

    def token_login(self, user: str, key: str, secret: str) -> Target:
        return replace(self.writer(), user=user, password=token(self.writer().address, user, key, secret))

    def keep_clients_writing(self) -> None:
        """Waits until a row has been committed at every address from now on, unless the clients are stopped."""
        now, writers = time.time(), self.writers

        def have_committed() -> None:
            for target in self.targets():
                has_committed = writers.committed.get(target.address, 0) > now
                require(has_committed, "clients can commit", f"{target}: {writers.errors.get(target.address)}")

        if not writers.stopping.is_set():
            self.eventually(have_committed)

    def stop_clients(self) -> None:
        require(self.writers.stop(PATIENCE), "no client hangs", "a statement has not returned")

    def check_copy(self, target: Target, point: Point) -> State:
        """A copy has the state of its point, and is an ordinary database."""
        state = self.eventually(lambda: read_state(target))
        point.expect(state)
        rule = "a copy accepts DDL"
        self.eventually(lambda: query(target, "CREATE TABLE IF NOT EXISTS probe (n INT)", "DROP TABLE probe"), rule)
        return state

    # A step.

    def step(self, operation: Operation, number: int) -> str:
        """Runs an operation under load and checks the result. Returns the refusal, if there was one."""
        may_refuse, refusal = operation.may_refuse(self) or self.may_refuse(operation), ""
        point = None
        if self.should_be_paused:
            self.eventually(lambda: require(self.is_paused(), "an idle cluster pauses", "it is still running"))
            self.should_be_paused = False
        else:
            self.writers.start(self.targets(), operation.has_only_rows or self.has_only_rows())
            self.keep_clients_writing()
            point = self.current_point()
        points = self.points
        with self.retired_logins():
            try:
                operation.run(self, number)
                self.performed.append(operation.name)
            except Refused as error:
                # The timeouts of etcd expire on a crowded machine, which is a reason too.
                may_refuse = may_refuse or "no etcd member completed" in str(error)
                require(may_refuse, f"{operation.name} is not refused without a reason", error)
                refusal = str(error)
            self.stop_clients()
            # The operation may have changed the addresses.
            self.writers.start(self.targets(), has_only_rows=True)
            self.keep_clients_writing()
            self.stop_clients()
        # An operation that moves production to another backup replaces the list.
        if point and points is self.points:
            self.points.append(point)
        self.verify()
        return refusal

    @contextlib.contextmanager
    def retired_logins(self) -> Iterator[None]:
        """Tries the retired passwords during an operation, because they may not work even for a moment."""
        logins = [
            replace(target, user=self.master_user, password=password)
            for target in self.targets()
            for password in self.retired_passwords
        ]
        admitted, is_over = [], threading.Event()

        def attempt() -> None:
            while logins and not is_over.wait(0.1):
                admitted.extend(login for login in logins if is_admitted(login))

        thread = threading.Thread(target=attempt, daemon=True)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
        thread.join(PATIENCE)
        require(not admitted, "a retired password stays invalid", admitted[:1])

    def verify(self) -> None:
        self.check_data()
        self.eventually(self.check_readers, "every reader has the writer's rows")
        self.eventually(self.check_settings)
        if self.has_plugins:
            require(any(self.work.glob("backend*/**/log")), "settings are those chosen", "the backend has no data")
        if self.is_server:
            self.eventually(self.check_parameters)
            self.check_access()
        for rule in list(self.rules.values()):
            rule()
        self.eventually(self.check_health)

    def check_data(self) -> None:
        state = self.eventually(lambda: read_state(self.writer()))
        wrong = differences(state, self.writers.epoch.choices(math.inf, math.inf))
        require(not wrong, "production has exactly the acknowledged commits", summary(wrong))
        self.writers.begin_epoch(state)
        # Like a transaction manager, the driver completes what a lost connection has left prepared.
        if any(value == PREPARED for value in state.values()):
            self.eventually(self.complete_prepared)
            self.check_data()

    def complete_prepared(self) -> None:
        with connected(self.writer()) as session:
            for key, value in read_state(self.writer()).items():
                if value == PREPARED:
                    self.writers.commit_prepared(session, int(key.split()[1]))

    def check_readers(self) -> None:
        for reader in self.readers():
            wrong = differences(read_state(reader, is_reader=True), Epoch.after(self.writers.state).start)
            require(not wrong, "every reader has the writer's rows", f"{reader}: {summary(wrong)}")

    def check_parameters(self, targets: list[Target] | None = None, version: str | None = None) -> None:
        for target in targets or [self.writer(), *self.readers()]:
            with connected(target) as session:
                show = "SELECT setting FROM pg_settings WHERE name = '{}'" if self.is_postgresql else "SELECT @@{}"
                found = {name: session.run(show.format(name))[0][0] for name in self.parameters}
                major = session.run("SHOW server_version_num")[0][0][:2] if self.is_postgresql else ""
            wanted = (self.parameters, version or self.version)
            require((found, major) == wanted, "settings are those chosen", f"{target}: {found, major}, not {wanted}")

    def check_access(self) -> None:
        rule = "whoever is locked out stays locked out"
        self.eventually(lambda: query(self.master(), "SELECT 1"), "the current password works")
        for target in self.targets():
            guest = replace(target, user="guest")
            if self.writers.state["guest connects"] == "1":
                self.eventually(lambda guest=guest: query(guest, "SELECT 1"), "a user with access is admitted")
            else:
                require(not is_admitted(guest), rule, f"the guest at {target}")
            for password in self.retired_passwords:
                login = replace(target, user=self.master_user, password=password)
                require(not is_admitted(login), rule, f"a retired password at {target}")

    def check_outsider(self, targets: list[Target], is_allowed: bool) -> None:
        with self.fleet.network.outside():
            for target in targets:
                if is_allowed:
                    self.eventually(lambda target=target: query(target, "SELECT 1"), "a user with access is admitted")
                else:
                    rule = "whoever is locked out stays locked out"
                    require(not is_admitted(target), rule, f"a client outside the allow-list at {target}")
