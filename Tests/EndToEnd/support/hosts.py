"""Three machines on this one, set up as a user does: `borealis certs`, `borealis join`, and the command lines of the units."""
import json, os, random, re, shutil, signal, socket, subprocess, sys, tempfile
from support import ROOT
from support.checks import expect
from support.system import family, send
from support.waiting import PATIENCE, wait_until

UNITS = ROOT / "Modules/Server/Debian"
SERVICES = ["etcd", "node", "host", "control"]


class Loopback:
    """Three addresses of 127.0.0.0/8 on which the product's ports are free."""

    def __init__(self):
        for _ in range(20):
            base = f"127.{random.randrange(64, 250)}.{random.randrange(256)}."
            self.addresses = {name: base + str(i + 1) for i, name in enumerate("abc")}
            try:
                for address in self.addresses.values():
                    for port in (7400, 7401, 7402, 7403, 5432, 5433):
                        socket.create_server((address, port)).close()
                return
            except OSError as error:
                trouble = error
        sys.exit(f"the ports 5432, 5433 and 7400 to 7403 cannot be had on the loopback: {trouble}")

    def inside(self, name):
        return []

    def close(self):
        pass


class Namespaces:
    """A network namespace for each machine, and one for their bridge. They have no names, and end with this process."""

    def __init__(self, names="abc"):
        self.addresses = {name: f"192.0.2.{i + 1}" for i, name in enumerate(names)}
        self.holders = {}
        for name in ["bridge", *self.addresses]:
            command = ["unshare", "--net", "sh", "-c", "echo ready; exec cat"]
            self.holders[name] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            if self.holders[name].stdout.readline() != b"ready\n":
                sys.exit("no network namespace can be made: this needs root")
        self.run("bridge", "ip -batch -", "link add hub type bridge\nlink set hub up\n")
        for name, address in self.addresses.items():
            pair = f"link add to-{name} type veth peer name eth0 netns {self.holders[name].pid}"
            self.run("bridge", "ip -batch -", f"{pair}\nlink set to-{name} master hub up\n")
            self.run(name, "ip -batch -", f"address add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")

    def inside(self, name):
        return ["nsenter", "--target", str(self.holders[name].pid), "--net"]

    def run(self, name, command, text):
        subprocess.run(self.inside(name) + command.split(), input=text, text=True, check=True, timeout=PATIENCE)

    def drop(self, source, target, rule=""):
        """Loses the packets that one machine sends to another, or those of them that `rule` selects."""
        chain = "chain arriving { type filter hook input priority 0; ip saddr %s %s drop; }" % (self.addresses[source], rule)
        self.run(target, "nft -f -", "table ip faults {\n%s\n}\n" % chain)

    def heal(self):
        for name in self.addresses:
            self.run(name, "nft -f -", "table ip faults\ndelete table ip faults\n")

    def close(self):
        for holder in self.holders.values():
            holder.kill()
            holder.wait()


class Place:
    """A cluster's directory, and the processes that belong to it."""

    def __init__(self, fleet, name, directory, prefix=()):
        self.fleet, self.name, self.directory, self.prefix = fleet, name, directory, list(prefix)
        self.running, self.frozen, self.commands = {}, [], {}
        self.binary = fleet.binary  # The program that the next service is started with.
        fleet.places.append(self)

    def log(self, service):
        return f"{self.fleet.work}/{self.name}-{service}.log"

    def said(self, service):
        return open(self.log(service), errors="replace").read()

    def launch(self, service, command, environment=None):
        self.commands[service] = (command, environment)
        with open(self.log(service), "a") as log:
            self.running[service] = subprocess.Popen(
                self.prefix + command, env={**os.environ, **(environment or {})}, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def kill(self, *services):
        """Ends services with all their processes, as a power cut does; all of them where none is named."""
        ended = [self.running.pop(service) for service in services or list(self.running)]
        send([pid for process in ended for pid in family(process.pid)], signal.SIGKILL)
        for process in ended:
            process.wait()

    def stop(self, *services):
        for service in services or list(self.running):
            process = self.running[service]
            process.terminate()
            code = process.wait(PATIENCE)
            del self.running[service]
            expect(code == 0 or service == "etcd", f"{service} of {self.name} has ended with {code}")

    def freeze(self, *services):
        self.frozen += [pid for service in services or self.running for pid in family(self.running[service].pid)]
        send(self.frozen, signal.SIGSTOP)

    def thaw(self):
        send(self.frozen, signal.SIGCONT)
        self.frozen = []

    def ask(self, command, *arguments, fails=False):
        return self.fleet.tool(*command.split(), self.directory, *arguments, fails=fails, prefix=self.prefix)

    def status(self):
        """What `borealis status --json` prints; None while the cluster does not answer that."""
        try:
            with socket.socket(socket.AF_UNIX) as line:
                line.settimeout(10)
                line.connect(self.directory + "/control.sock")
                line.sendall(b'{"command":"status","arguments":{}}\n')
                return json.loads(line.makefile().readline())["status"]["_0"]
        except (OSError, ValueError, KeyError):
            return None

    def up(self, *options):
        self.launch("up", [self.binary, "up", self.directory, *options])
        self.fleet.until(f"{self.name} runs", self.status)
        return self


class Machine(Place):
    def __init__(self, fleet, name):
        self.root, self.address = f"{fleet.work}/{name}", fleet.network.addresses[name]
        super().__init__(fleet, name, f"{self.root}/var/lib/borealis/orders", fleet.network.inside(name))
        fleet.tool("join", f"{fleet.work}/keys/{name}.pem", "--root", self.root)
        os.makedirs(self.root + "/var/lib/borealis")

    def start(self, *services, options=()):
        """Runs the command lines of the units, with the variables of the file that they name."""
        has_etcd = not os.path.exists(self.root + "/etc/borealis/orders/no-etcd")
        for service in services or [service for service in SERVICES if has_etcd or service != "etcd"]:
            unit = dict(re.findall(r"^(\w+)=(.*)$", open(f"{UNITS}/borealis-{service}@.service").read().replace("%i", "orders").replace("\\\n", " "), re.M))
            variables = dict(re.findall(r"^(\w+)=(.*)$", open(self.root + unit["EnvironmentFile"]).read(), re.M))
            program, *words = unit["ExecStart"].split()
            command = [self.binary if program == "/usr/bin/borealis" else os.path.basename(program)]
            if program == "/bin/bash":
                command, words = ["bash", "-c", unit["ExecStart"].split("'")[1].replace("$$", "$").replace("/usr/bin/", "")], []
            for word in words:
                command += variables[word[1:]].split() if word[0] == "$" else [self.root + word if word[0] == "/" else word]
            self.launch(service, command + list(options), variables)

    def wipe(self, service):
        shutil.rmtree(self.directory + {"host": ""}.get(service, "." + service))


class Fleet:
    """Use it in `with`: everything ends then, and the folder is kept only after a failure."""

    def __init__(self, binary, engine, network=Loopback, backup=None):
        self.binary, self.engine, self.places, self.endings = binary, engine, [], []
        os.umask(0o022)
        self.work = tempfile.mkdtemp(prefix="fleet.")
        os.chmod(self.work, 0o711)  # PostgreSQL's servers run as another user where this is root.
        self.network = network()
        self.backup = backup and f"{self.work}/{backup}"

    def join(self):
        machines = [f"{name}={address}" for name, address in self.network.addresses.items()]
        options = ["--backup-to", self.backup] if self.backup else []
        self.tool("certs", self.work + "/keys", "--name", "orders", "--engine", self.engine, "--host", "shop", *options, *machines)
        self.machines = [Machine(self, name) for name in self.network.addresses]

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for place in self.places:
            place.kill()
        for end in self.endings:
            end()
        self.unmount(self.work)
        self.network.close()
        if kind is None and not os.environ.get("KEEP"):
            shutil.rmtree(self.work)
            return
        for place in self.places if kind else []:
            for service in sorted(set(place.commands) - {"etcd"}):
                print(f"-- {place.name}, {service}:", *place.said(service).splitlines()[-6:], sep="\n   ")
        print("the machines are kept in", self.work)

    def unmount(self, folder):
        for point in re.findall(rf"^\S+ ({re.escape(folder)}/\S+) fuse", open("/proc/mounts").read(), re.M):
            subprocess.run(["fusermount3", "-u", "-z", point])

    def place(self, name, prefix=()):
        return Place(self, name, f"{self.work}/{name}", prefix)

    def tool(self, *arguments, fails=False, prefix=()):
        done = subprocess.run([*prefix, self.binary, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
        said = done.stdout + done.stderr
        expect(done.returncode >= 0 and fails in (None, done.returncode != 0), f"borealis {' '.join(arguments)}: {done.returncode}: {said}")
        return said

    def until(self, what, condition, patience=PATIENCE):
        """Waits for a true value, and gives it. No service may crash meanwhile."""

        def checked():
            if value := condition():
                return value
            for place in self.places:
                for service, process in list(place.running.items()):
                    if service == "host" and process.poll() == 1:
                        # Its unit starts it again, too: it gives up where the nodes or etcd are slow to come.
                        place.launch(service, *place.commands[service])
                        continue
                    expect(process.poll() is None, f"{service} of {place.name} has ended with {process.returncode}, before: {what}")

        return wait_until(what, checked, 0.1, patience)

    def others(self, machine):
        return [other for other in self.machines if other is not machine]

    def writer(self, among=None):
        """Waits until the hosts agree on a writer among them, and all their instances are available; gives its machine."""
        among = among or self.machines

        def agreed():
            found = set()
            for machine in among:
                instances = [one for one in (machine.status() or {}).get("instances", []) if one["host"] in [m.name for m in among]]
                writers = [one["host"] for one in instances if one["role"] == "writer"]
                if len(writers) != 1 or len({one["host"] for one in instances}) < len(among):
                    return None
                if any(one["state"] != "available" for one in instances):
                    return None
                found.add(writers[0])
            return len(found) == 1 and next(machine for machine in among if machine.name in found)

        return self.until(f"{', '.join(machine.name for machine in among)} have one writer, and readers", agreed)

    def whole(self):
        """Waits until nothing is amiss; gives the writer's machine."""

        def is_well(status):
            return status and not status.get("hostTroubles") and all(node["isRunning"] and node["segments"] for node in status["nodes"])

        self.until("nothing is amiss", lambda: all(is_well(machine.status()) for machine in self.machines))
        return self.writer()


def fail_over(fleet, target=None):
    old = fleet.writer()
    target = target or random.choice(fleet.others(old))
    if target is not old:
        random.choice(fleet.machines).ask("failover", f"orders-{target.name}-1")
    return fleet.writer()
