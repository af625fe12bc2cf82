"""Sessions on the endpoints of a `Place`, for all engines."""
import json, os, select, socket, subprocess, time
from support.checks import expect
from support.waiting import PATIENCE


class Refusal(Exception):
    """A statement has failed; where `is_known`, it says that nothing was committed."""

    def __init__(self, text, is_known):
        super().__init__(text)
        self.is_known = is_known


class SocketSession:
    """SQL through a directory's control.sock, as `borealis sql` does it."""

    def __init__(self, place, endpoint):
        self.line = socket.socket(socket.AF_UNIX)
        self.line.settimeout(PATIENCE)
        self.answers = self.line.makefile()
        try:
            self.line.connect(place.directory + "/control.sock")
            self.ask("connect", endpoint=endpoint)
        except (OSError, Refusal) as error:
            self.close()
            raise Refusal(str(error), True)

    def ask(self, command, **arguments):
        rows = []
        try:
            self.line.sendall(json.dumps({"command": command, "arguments": arguments}).encode() + b"\n")
            while "done" not in (answer := json.loads(self.answers.readline())):
                if "error" in answer:
                    raise Refusal(answer["error"]["text"], not answer["error"]["isOutcomeUnknown"])
                rows += [[str(value) for value in row] for row in answer.get("rows", {}).get("_0", [])]
        except (OSError, ValueError) as error:
            raise Refusal(f"no answer: {error}", False)
        return rows

    def run(self, sql):
        return self.ask("sql", sql=sql)

    def close(self):
        self.answers.close()
        self.line.close()


class PSQLSession:
    """One psql on an endpoint, with the password and the authority that its host keeps."""

    patience = PATIENCE

    def __init__(self, place, endpoint):
        status = place.status() or {"endpoints": []}
        address = next((one.get("address") for one in status["endpoints"] if one["name"] == endpoint), None)
        try:
            authority = status["certificateAuthority"]
            password = open(os.path.dirname(authority) + "/superuser-password").read().strip()
            host, port = address.split(":")
        except (OSError, KeyError, AttributeError) as error:
            raise Refusal(f"no endpoint: {error}", True)
        if json.load(open(place.directory + "/cluster.json")).get("key"):
            password = place.ask("secrets password").strip()  # The file is encrypted.
        self.target = f"host={host} port={port} user=postgres dbname=postgres sslmode=verify-ca sslrootcert={authority} connect_timeout=20"
        self.environment = {**os.environ, "PGPASSWORD": password, "LC_ALL": "C"}
        self.psql = subprocess.Popen(
            place.prefix + ["psql", "-XqAtw", self.target], env=self.environment, bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )
        try:
            self.run("SELECT 1")
        except Refusal as error:
            self.close()
            raise Refusal(str(error), True)

    def run(self, sql):
        said = b""
        try:
            self.psql.stdin.write(sql.encode() + b";\n\\echo ended :ERROR\n")
        except OSError:
            pass
        while not said.endswith((b"ended true\n", b"ended false\n")):
            part = select.select([self.psql.stdout], [], [], self.patience)[0] and self.psql.stdout.read(1 << 16)
            if not part:
                raise Refusal("no answer: " + " ".join(said.decode().split()), False)
            said += part
        *lines, end = said.decode().splitlines()
        if end == "ended true":
            raise Refusal(" ".join(lines), any("ERROR:" in line for line in lines))
        return [line.split("|") for line in lines]

    def close(self):
        self.psql.kill()
        self.psql.communicate()


def login(place, endpoint="cluster"):
    """The arguments of PyMySQL's `connect` for an endpoint or an instance."""
    status = place.status() or {"endpoints": [], "instances": []}
    addresses = {one.get("name") or one["identifier"]: one.get("address") for one in status["endpoints"] + status["instances"]}
    try:
        authority = status["certificateAuthority"]
        password = open(os.path.dirname(authority) + "/superuser-password").read().strip()
        host, port = addresses[endpoint].split(":")
    except (OSError, KeyError, AttributeError) as error:
        raise Refusal(f"no endpoint: {error}", True)
    return dict(host=host, port=int(port), user="admin", password=password, database="main", ssl_ca=authority, ssl_verify_cert=True)


class MySQLSession:
    """One connection of PyMySQL, which only Debian's /usr/bin/python3 has."""

    def __init__(self, place, endpoint):
        import pymysql

        self.failure = pymysql.MySQLError
        try:
            self.connection = pymysql.connect(**login(place, endpoint), autocommit=True, read_timeout=PATIENCE)
        except (self.failure, OSError) as error:
            raise Refusal(str(error), True)

    def run(self, sql):
        try:
            with self.connection.cursor() as cursor:
                cursor.execute(sql)
                return [[str(value) for value in row] for row in cursor.fetchall()]
        except (self.failure, OSError) as error:
            number = error.args[0] if isinstance(error, self.failure) else 0
            raise Refusal(str(error), number in range(1000, 2000) and number not in (1053, 1180, 1598, 1927))

    def close(self):
        if self.connection.open:
            self.connection.close()


def session(place, endpoint="cluster"):
    return {"sqlite": SocketSession, "postgresql": PSQLSession}.get(place.fleet.engine, MySQLSession)(place, endpoint)


def sql(place, *statements, endpoint="cluster"):
    """Runs statements that may be repeated, until they succeed; gives the rows of the last one."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            line = session(place, endpoint)
            try:
                return [line.run(statement) for statement in statements][-1]
            finally:
                line.close()
        except Refusal as error:
            expect(time.monotonic() < deadline, f"{statements} on {place.name}: {error}")
            time.sleep(0.1)
