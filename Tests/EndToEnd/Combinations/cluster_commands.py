"""The commands and faults that change the instances, settings, secrets and machines of a cluster."""

import shutil
import time
from pathlib import Path

from command_line import CREDENTIALS, RESTRICTION, CommandLine, operation
from deployment import CLIENT_ADDRESS, NEW_VERSION, OLD_VERSION, OUTSIDE_ADDRESS, PATIENCE, pick
from history import Point, require
from sessions import connected
from support.hosts import Machine, Place
from support.workload import install


def is_whole(d: CommandLine) -> bool:
    return not d.repair


def reader_names(d: CommandLine, place: Place) -> list[str]:
    return [one["identifier"] for one in d.eventually(lambda: d.report(place))["instances"] if one["role"] == "reader"]


def writer_place(d: CommandLine) -> Place:
    return d.fleet.writer(d.running()) if d.layout == "hosts" else d.places[0]


def wait_for_instances(d: CommandLine) -> None:
    d.keep_clients_writing()
    d.eventually(d.readers)


# Failures.


@operation("failures", when=lambda d: reader_names(d, d.source()))
def failover(d: CommandLine, number: int) -> None:
    place = d.any_place(number) if d.layout == "hosts" else d.source()
    d.ask(place, "failover", *[pick(reader_names(d, place), number)] * (number % 2))


@operation("failures", when=lambda d: not d.should_be_paused)
def kill_instance(d: CommandLine, number: int) -> None:
    place = writer_place(d)
    # A cluster with a database server refuses kill-during-commit.
    faults = ("kill-writer", "kill-writer" if d.is_server else "kill-during-commit", "kill", "isolate")
    fault, epoch = pick(faults, number), d.report(place)["epoch"]
    victim = pick(d.instances(place), number // 4)
    is_named = fault in ("kill", "isolate")
    d.ask(place, "chaos", fault, *[victim["identifier"]] * is_named)
    if not is_named or victim["role"] == "writer":
        d.eventually(lambda: require(d.report(place)["epoch"] > epoch, "a failed writer is replaced", fault))
    else:
        time.sleep(1)
    wait_for_instances(d)


@operation("failures", when=lambda d: is_whole(d) and d.has_six_copies and d.layout in ("single", "nodes"))
def lose_zone(d: CommandLine, number: int) -> None:
    place, zone = d.places[0], pick("abc", number)
    d.ask(place, "chaos", "zone-down", zone)
    if any(one["zone"] != zone for one in d.instances(place)):
        d.keep_clients_writing()
    d.ask(place, "chaos", "zone-up", zone)


def has_local_nodes(d: CommandLine) -> bool:
    return d.layout == "single" and d.has_six_copies and is_whole(d) and not d.standby


def member_nodes(d: CommandLine) -> list[int]:
    """The numbers of the storage nodes that have segments. Node `n` is in zone `n % 3`."""
    return [int(node["identifier"][1:]) for node in d.report(d.places[0])["nodes"] if node["segments"]]


@operation("failures", when=lambda d: has_local_nodes(d) and not d.should_be_paused and len(member_nodes(d)) == 6)
def declare_lost(d: CommandLine, number: int) -> None:
    """Destroys a zone and one more copy while clients write, and rebuilds them on new spare nodes."""
    place, members = d.places[0], member_nodes(d)
    lost = [node for node in members if node % 3 == number % 3]
    lost.append(pick([node for node in members if node not in lost], number // 3))
    place.kill()
    for node in lost:
        shutil.rmtree(Path(place.directory, f"zone-{'abc'[node % 3]}", f"node-{node}"))
    said = d.ask(place, "declare-lost", *[f"n{node}" for node in lost], "--yes")
    d.start(place)
    d.eventually(lambda: require(len(member_nodes(d)) == 6, "lost copies are rebuilt", said))
    d.eventually(d.check_health)


def cut_power(d: CommandLine, places: list[Place]) -> None:
    for place in places:
        place.kill()
    if d.layout == "single":
        d.repair = None
    if d.layout == "hosts" and len(places) == 1:
        d.lost = places[0]
        d.keep_clients_writing()
        d.lost = None
    for place in places:
        d.start(place)


@operation("failures", when=lambda d: is_whole(d) or d.layout in ("single", "nodes"))
def kill(d: CommandLine, number: int) -> None:
    """Sends SIGKILL to all processes of one directory or machine, or of all of them."""
    cut_power(d, d.places if number % 4 == 0 else [d.any_place(number // 4)])


@operation("failures", when=lambda d: is_whole(d) and not d.standby)
def kill_after_commit(d: CommandLine, number: int) -> None:
    """Kills the writer as soon as one statement is acknowledged, while no other commit could flush it."""
    place, writers = writer_place(d), d.writers
    actions = [writers.xa, writers.prepare, writers.change_role] * d.is_server + [writers.insert, writers.change_table]
    d.stop_clients()
    with connected(d.writer()) as session:
        pick(actions, number)(session)
        place.kill()
    d.start(place)


@operation("failures", when=is_whole)
def restart(d: CommandLine, number: int) -> None:
    place = d.any_place(number)
    if isinstance(place, Machine):
        d.ask(place, "maintenance", "--wait", f"{PATIENCE:.0f}s")
        place.stop("host")
    else:
        d.stop(place)
    d.start(place)


@operation("failures", when=lambda d: is_whole(d) and not d.standby and (d.has_six_copies or len(d.places) > 1))
def lasting_fault(d: CommandLine, number: int) -> None:
    """Takes down a part that the cluster can spare, until the operation `repair`."""
    if d.layout == "regions" and len(d.places) > 1 or d.layout == "hosts" and number % 2:
        lost = d.lost = d.places[-1] if d.layout == "regions" else pick(d.places, number // 2)
        lost.kill()

        def start_again() -> None:
            d.start(lost)
            d.lost = None

        d.repair = start_again
        d.keep_clients_writing()
    elif d.machines:
        machine = pick(d.machines, number // 2)
        machine.kill("node")
        d.repair = lambda: machine.start("node")
    elif d.layout == "single":
        place = d.places[0]
        node = pick(d.report(place)["nodes"], number)["identifier"]
        d.ask(place, "chaos", "kill-node", node)
        d.repair = lambda: d.ask(place, "chaos", "start-node", node)


@operation("failures", weight=12, when=lambda d: d.repair)
def repair(d: CommandLine, number: int) -> None:
    assert d.repair
    d.repair()
    d.repair = None
    # A directory that was down learns of changed secrets only after its start.
    d.eventually(d.check_settings)
    d.eventually(d.check_health)


# Instances.


@operation("instances", when=lambda d: all(len(d.chosen[place]["instances"]) < 3 for place in d.places))
def add_reader(d: CommandLine, number: int) -> None:
    place, name = d.any_place(number), f"extra-{next(d.writers.numbers)}"
    d.ask(place, "add-reader", "--name", name, "--tier", number % 3)
    d.choose(place, instances=d.chosen[place]["instances"] | {name: ("local.small", number % 3)})


def places_with_spare_instances(d: CommandLine) -> list[Place]:
    return [place for place in d.running() if len(d.chosen[place]["instances"]) > 1]


@operation("instances", when=places_with_spare_instances)
def remove_instance(d: CommandLine, number: int) -> None:
    place = pick(places_with_spare_instances(d), number)
    instances = dict(d.chosen[place]["instances"])
    name = pick(sorted(instances), number // 3)
    d.ask(place, "remove", name)
    del instances[name]
    d.choose(place, instances=instances)


def modify(d: CommandLine, place: Place, name: str, size: str, tier: int) -> None:
    d.ask(place, "modify", name, "--class", size, "--tier", tier)
    d.choose(place, instances=d.chosen[place]["instances"] | {name: (size.split()[0], tier)})


@operation("instances")
def modify_instance(d: CommandLine, number: int) -> None:
    place, size = d.any_place(number), pick(("local.small", "local.medium", "serverless 0.5-2"), number // 3)
    modify(d, place, pick(sorted(d.chosen[place]["instances"]), number // 9), size, number % 4)


@operation("instances", when=lambda d: is_whole(d) and not d.standby and not d.should_be_paused)
def scale_readers(d: CommandLine, number: int) -> None:
    """The reader scaler adds a reader, and removes it again."""
    place = d.any_place(number)

    def readers() -> int:
        return sum(one["role"] == "reader" for one in d.instances(place))

    before = d.eventually(readers)
    for count in before + 1, before:
        d.ask(place, "set", f"readerScaling={count}-{count} cpu 1 cooldown 0/0")
        d.eventually(lambda count=count: require(readers() == count, "auto scaling keeps its limits", count))
    d.ask(place, "set", "readerScaling=default")


def can_pause(d: CommandLine) -> bool:
    return d.layout in ("single", "nodes") and is_whole(d) and not d.standby and not d.partners


@operation("instances", when=can_pause)
def pause(d: CommandLine, number: int) -> None:
    """Lets the cluster pause, so that the next operation finds it paused."""
    place = d.places[0]
    for name in sorted(d.chosen[place]["instances"]):
        modify(d, place, name, "serverless 0-2 pause 3s", 1)
    d.should_be_paused = True


@operation("instances", when=lambda d: is_whole(d) and not d.should_be_paused, has_only_rows=True)
def compare_readers(d: CommandLine, number: int) -> None:
    """The product's own comparison gives no false alarm while clients write."""

    def compare() -> None:
        findings = [line for line in d.findings(d.source().directory, "--compare-readers") if " reader-" in line]
        if any("reader-differs" in line for line in findings):
            raise RuntimeError(f"The comparison has reported equal readers: {findings}")
        require(not findings, "check reports a problem if and only if there is one", findings)

    d.eventually(compare)


@operation("instances")
def custom_endpoint(d: CommandLine, number: int) -> None:
    place = d.any_place(number)
    kind, is_present = pick(("any", "reader"), number // 3), bool(d.chosen[place]["endpoints"])
    if is_present and number % 2:
        d.ask(place, "endpoint remove", "reports")
        d.choose(place, endpoints={})
    else:
        d.ask(place, "endpoint modify" if is_present else "endpoint add", "reports", "--type", kind)
        d.choose(place, endpoints={"reports": kind})


# Parameters and versions.


@operation("settings", when=lambda d: d.is_server)
def set_parameter(d: CommandLine, number: int) -> None:
    names = ["lock_timeout", "idle_session_timeout"] if d.is_postgresql else ["lock_wait_timeout", "wait_timeout"]
    name, value = pick(names, number), str(1_000_000 + number)
    if d.version == NEW_VERSION and number % 3:
        name = "transaction_timeout"
    if name in d.parameters and number % 4 == 0:
        d.ask(d.any_place(number), "parameters", "reset", name)
        del d.parameters[name]
    else:
        d.ask(d.any_place(number), "parameters", "set", f"{name}={value}")
        d.parameters[name] = value


@operation("settings", when=lambda d: is_whole(d) and not d.standby)
def set_settings(d: CommandLine, number: int) -> None:
    place, days, is_optimized = d.any_place(number), 2 + number % 30, number % 2 == 1
    tier, scrub = "io-optimized" if is_optimized else "standard", 1 + number * 37 % 365
    d.ask(place, "set", f"backupDays={days}", f"storageTier={tier}", f"backupScrubDays={scrub}")
    for one in d.sharing(place):
        d.choose(one, window=days * 86400, scrub=scrub, tier="ioOptimized" if is_optimized else "standard")


@operation("instances", when=lambda d: is_whole(d) and not d.should_be_paused)
def reboot(d: CommandLine, number: int) -> None:
    place = d.any_place(number)
    d.ask(place, "reboot", pick(sorted(d.chosen[pick(d.sharing(place), number // 3)]["instances"]), number // 9))
    wait_for_instances(d)


@operation("settings", may_refuse=lambda _: True)
def invalid_request(d: CommandLine, number: int) -> None:
    requests = [
        ("parameters", "set", "lock_timeout=1234567", "no_such_parameter=1"),
        ("parameters", "set", "fsync=off"),
        ("add-reader", "--class", "no-such-class"),
        ("failover", "no-such-instance"),
        ("backtrack", "--to", "2001-01-01", "--yes"),
        ("allow", "198.51.100.0/24", "198.51.100.0/33"),
        ("key rotate", "--to", f"file:{d.work}/no-such.key"),
        ("upgrade apply", "--engine-version", "99"),
        ("set", "backupDays=1", "healthChecks.failuresMax=0"),
    ]
    request = pick(requests, number)
    said = d.ask(d.any_place(number // 8), *request)
    require(False, "an invalid request is refused", f"{request}: {said}")


@operation("versions", when=lambda d: d.is_server)
def patch(d: CommandLine, number: int) -> None:
    """Applies a parameter that needs a restart, and the next minor version of PostgreSQL."""
    name, value = "max_files_per_process" if d.is_postgresql else "back_log", str(500 + number)
    if d.is_upgradable:
        install(d.fleet, "17.10")
    if is_whole(d) and not d.standby:
        d.ask(d.any_place(number), "parameters", "set", f"{name}={value}")
        d.parameters[name] = value
    d.ask(d.any_place(number), "patch", "--force", "--patience", "0")


@operation(
    "versions",
    when=lambda d: d.is_upgradable and d.version == OLD_VERSION,
    may_refuse=lambda d: d.partners,
    has_only_rows=True,
)
def upgrade(d: CommandLine, number: int) -> None:
    d.ask(d.source(), "upgrade apply", "--engine-version", NEW_VERSION)
    d.version = NEW_VERSION
    d.writers.rewinds += 1


@operation("machines", when=lambda d: d.layout == "hosts")
def finish_release_upgrade(d: CommandLine, number: int) -> None:
    d.ask(d.any_place(number), "upgrade finish")


# Access.


@operation("access", when=lambda d: d.is_postgresql)
def proxy(d: CommandLine, number: int) -> None:
    """Adds a proxy, through which some clients then write, or changes or removes it."""
    place, mode = d.source(), pick(("transaction", "session"), number)
    is_present, sharing = d.chosen[place]["proxy"] is not None, d.sharing(place)
    if is_present and number % 3 == 0:
        d.ask(place, "proxy remove")
        mode = None
    else:
        d.ask(place, "proxy modify" if is_present else "proxy add", "--port", 6432, "--mode", mode)
    for one in sharing:
        direct = d.addresses[one][0]
        d.addresses[one] = [direct] + [direct.split(":")[0] + ":6432"] * (mode is not None)
        d.choose(one, proxy=mode)


@operation("access", when=lambda d: d.is_server)
def rotate_password(d: CommandLine, number: int) -> None:
    place, chosen = (
        d.any_place(number // 3) if d.layout == "hosts" else d.source(),
        f"pass'\\word-{number}-{time.time()}",
    )
    # An overlap needs LDAP, which the pinned build of the old version lacks.
    number -= number % 3 == 2 and d.is_upgradable
    if number % 3 == 0:
        d.ask(place, "secrets rotate-password", "--stdin", text=chosen + "\n")
    else:
        d.ask(place, "secrets rotate", "--overlap", "0" if number % 3 == 1 else "1h")
        chosen = d.ask(place, "secrets password").strip()
    d.change_password(chosen, is_old_one_retired=number % 3 != 2)


@operation("access", when=lambda d: d.is_server and is_whole(d))
def rotate_authority(d: CommandLine, number: int) -> None:
    place = d.source()
    for step in ("start", "switch", "finish"):
        d.ask(place, "secrets rotate-authority", step)
        if step == "finish":
            # Other hosts and Regions switch to their new certificates a moment later.
            trusted = Path(d.report(place)["certificateAuthority"])
            for other in d.running():
                own = Path(d.report(other)["certificateAuthority"])
                d.eventually(
                    lambda own=own, trusted=trusted: require(
                        own.read_text() == trusted.read_text(), "secrets reach every host", own
                    )
                )
        d.trust_authority(place)


@operation("access", when=lambda d: d.is_server)
def allow_list(d: CommandLine, number: int) -> None:
    """Locks the outside machine out or admits it again, in every Region."""
    for place in [d.any_place(number)] if d.layout == "hosts" else d.running():
        present = d.chosen[place]["allow"]
        if present is None:
            words, allowed = [CLIENT_ADDRESS], [f"{CLIENT_ADDRESS}/32"]
        elif len(present) == 2:
            words, allowed = ["--remove", OUTSIDE_ADDRESS], [f"{CLIENT_ADDRESS}/32"]
        else:
            words, allowed = pick([(["--all"], None), ([OUTSIDE_ADDRESS], [*present, f"{OUTSIDE_ADDRESS}/32"])], number)
        d.ask(place, "allow", *words)
        for one in d.sharing(place):
            d.choose(one, allow=allowed and sorted(allowed))


@operation("access", when=lambda d: d.has_tokens)
def edit_credentials(d: CommandLine, number: int) -> None:
    """Writes the restriction of an access key as people mistype it, or corrects it."""
    slips = ["database_users: reports\n", "database-users = reports\n", "database_user = reports\n", "database_users\n"]
    restriction = pick(slips, number) if d.are_credentials_valid else RESTRICTION
    d.credentials.write_text(CREDENTIALS + restriction)
    d.are_credentials_valid = restriction == RESTRICTION


@operation("access", when=lambda d: d.is_encrypted)
def rotate_key(d: CommandLine, number: int) -> None:
    place, key = d.any_place(number), d.new_key()
    d.ask(place, "key rotate", "--to", key)
    for one in d.sharing(place):
        d.choose(one, key=key)
    d.ask(place, "key check")


# Machines.


@operation("machines", when=lambda d: d.machines and is_whole(d))
def lose_storage_disk(d: CommandLine, number: int) -> None:
    machine = pick(d.machines, number)
    machine.kill("node")
    machine.wipe("node")
    d.keep_clients_writing()
    machine.start("node", options=["--replace"])


@operation("machines", when=lambda d: d.layout == "hosts" and is_whole(d))
def replace_machine(d: CommandLine, number: int) -> None:
    """A machine comes back with nothing but its address."""
    machine = d.lost = pick(d.machines, number)
    machine.kill()
    d.fleet.unmount(machine.root)
    shutil.rmtree(machine.root)
    d.keep_clients_writing()
    file = f"{d.work}/keys/{machine.name}.pem"
    d.eventually(lambda: d.tool("machine", "replace", file, "--root", machine.root, prefix=machine.prefix))
    machine.start("etcd", "node", "control")
    machine.start("host", options=d.options(d.chosen[machine]["key"]))
    d.lost = None


@operation("machines", when=lambda d: d.layout == "hosts" and is_whole(d) and "d" not in d.fleet.network.addresses)
def add_and_remove_machine(d: CommandLine, number: int) -> None:
    """A fourth machine takes a share of a zone, and gives it back."""
    network, place = d.fleet.network, d.any_place(number)
    network.addresses["d"] = network.further["d"]
    d.tool("certs", d.work / "keys", f"d={network.addresses['d']}", "--zone", pick("abc", number))
    added = Machine(d.fleet, "d")
    d.tool("machine", "add", f"{d.work}/keys/d.pem", "--root", added.root, prefix=added.prefix)
    added.start("node")

    def has_segment() -> None:
        nodes = [one for one in d.report(place)["nodes"] if one["address"].startswith(added.address)]
        require(any(one["segments"] for one in nodes), "a new machine gets a share", nodes)

    d.eventually(has_segment)
    d.keep_clients_writing()
    d.ask(place, "machine remove", added.address)
    added.kill()


@operation("machines", when=lambda d: d.layout == "hosts" and is_whole(d))
def renew_certificates(d: CommandLine, number: int) -> None:
    d.tool("certs", d.work / "keys", "--renew")
    for machine in d.machines:
        d.tool("join", f"{d.work}/keys/{machine.name}.pem", "--root", machine.root, prefix=machine.prefix)


# Regions.


def has_secondary(d: CommandLine) -> bool:
    return d.layout == "regions" and len(d.places) == 2 and is_whole(d)


def exchange_regions(d: CommandLine) -> None:
    d.places.reverse()
    d.points = []


@operation("regions", weight=2, when=has_secondary)
def switch_regions(d: CommandLine, number: int) -> None:
    d.ask(d.any_place(number), "global switchover", d.places[1].name)
    exchange_regions(d)


@operation("regions", weight=2, when=has_secondary)
def lose_primary_region(d: CommandLine, number: int) -> None:
    """With a recovery point objective of zero, nothing may be lost, and otherwise only the commits of this step."""
    (old, new), is_synchronous = d.places, number % 2
    d.ask(old, "global recovery-point", "0s" if is_synchronous else "none")
    d.keep_clients_writing()
    began = time.time()
    old.kill()
    d.eventually(lambda: d.ask(new, "global failover", "--allow-data-loss"))
    if not is_synchronous:
        d.writers.rewind(Point("the failover", d.writers.epoch, 0, time.time()), began)
    d.writers.rewinds += 1
    exchange_regions(d)
    d.ask(new, "global recovery-point", "none")
    d.start(old)


@operation("regions", weight=6, when=lambda d: d.layout == "regions" and d.lost)
def restart_lone_primary(d: CommandLine, number: int) -> None:
    """Restarts the primary while its secondary is down, and ends its wait."""
    primary = d.places[0]
    d.stop(primary)
    d.start(primary)
    d.ask(primary, "global failover", primary.name, "--allow-data-loss")


@operation("regions", weight=2, when=has_secondary)
def replace_secondary_region(d: CommandLine, number: int) -> None:
    """Detaches the secondary, or loses its directory, and adds a new one."""
    primary, secondary = d.places
    d.stop_clients()
    d.check_data()
    d.eventually(d.check_readers)
    if number % 2:
        d.ask(secondary, "global detach")
        now = time.time()
        d.check_copy(d.targets()[-1], Point("the detached Region", d.writers.epoch, now, now))
    secondary.kill()
    d.places.remove(secondary)
    if not number % 2:
        d.ask(primary, "global detach", secondary.name)
    d.add_region(secondary.name[0])
