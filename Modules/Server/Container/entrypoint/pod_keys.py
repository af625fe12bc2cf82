"""Keeps the directory of `borealis certs`, the encryption key and the API's certificate in a Secret.

Each pod adds what it needs. The Secret has no owner, so that it survives the release. For that reason it also has
the default version of PostgreSQL, on which all pods must agree, including one with an empty volume.
"""

import json
import os
import secrets
import tempfile
from pathlib import Path

import default_version
from release import INSTANCE, Conflict, Object, Release, decoded, encoded
from system import DIRECTORY, RUNTIME, Problem, run, write_private

# For each pod, the first pod of its zone in Borealis, and the zone or the name of its node at its first start.
Places = dict[str, dict[str, str]]
DEFAULT_VERSION = "default-postgresql"
DO_NOT_PRUNE = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "helm.sh/resource-policy": "keep",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}


class Keys:
    """A running pod's copy of the Secret."""

    def __init__(self, release: Release, files: dict[str, str]) -> None:
        self.release, self.files = release, files

    def protect(self) -> None:
        """Restores a deleted Secret, and exempts one that an earlier release has created from pruning."""
        name = f"{self.release.name}--keys"
        if not (secret := self.release.find(f"secrets/{name}")):
            create_secret(self.release, self.files)
            print(f"warning: the Secret {name} was deleted, so this pod has restored it")
            return
        files = decoded(secret)
        if files.get("storage.key") != self.files["storage.key"]:
            raise Problem(f"the Secret {name} has another storage.key than this pod; replace it with your saved copy")
        self.files = files
        # This happens only once, so that it does not compete with a tool through which the user manages the Secret.
        present = secret["metadata"].get("annotations", {})
        if missing := {key: value for key, value in DO_NOT_PRUNE.items() if key not in present}:
            metadata = {"labels": {INSTANCE: None}, "annotations": missing}
            self.release.request("PATCH", f"secrets/{name}", {"metadata": metadata})


def create_secret(release: Release, files: dict[str, str]) -> None:
    # Argo CD prunes an object that has the instance label, but neither an owner nor a manifest in the chart.
    labels = {key: value for key, value in release.labels("keys").items() if key != INSTANCE}
    metadata = {"name": f"{release.name}--keys", "labels": labels, "annotations": DO_NOT_PRUNE}
    release.request("POST", "secrets", {"metadata": metadata, "data": encoded(files)})


def install(release: Release, settings: Object) -> Keys:
    """Writes this pod's files to the runtime directory."""
    name = f"{release.name}--keys"
    secret = release.find(f"secrets/{name}")
    if not secret and release.others_serve():
        raise Conflict(f"the Secret {name} is missing, and no running pod has restored it yet")
    if not secret and (DIRECTORY / "disk.json").exists():
        raise Problem(f"the volume has data, but the Secret {name} is missing; restore it, or delete the volumes")
    stored = decoded(secret)
    known = stored.get(DEFAULT_VERSION) or default_version.recorded()
    files = stored | {DEFAULT_VERSION: default_version.choose(known, [DIRECTORY], is_existing=bool(secret))}
    if release.pod not in json.loads(files.get("places.json", "{}")):
        files = with_this_pod(files, release, settings)
        if secret:
            release.request("PUT", f"secrets/{name}", secret | {"data": encoded(files)})
        else:
            create_secret(release, files)
    elif files != stored:
        record_default_version(release, secret, files[DEFAULT_VERSION])
    if json.dumps(address(release.pod, release, settings)) not in files[f"{release.pod}.pem"]:
        raise Problem(f"the Secret {name} belongs to another namespace or clusterDomain; use the former ones")
    for file in (f"{release.pod}.pem", "storage.key", "api.key", "api.crt", "api-ca.crt"):
        write_private(RUNTIME / file, files[file])
    return Keys(release, files)


def record_default_version(release: Release, secret: Object, version: str) -> None:
    metadata = {"resourceVersion": secret["metadata"]["resourceVersion"]}
    patch = {"metadata": metadata, "data": encoded({DEFAULT_VERSION: version})}
    try:
        release.request("PATCH", f"secrets/{release.name}--keys", patch)
    except Conflict:
        raise
    except Problem as problem:
        # The user may have made the Secret immutable. The pod's volume records the version too.
        print(f"warning: cannot record the default version of PostgreSQL in the Secret: {problem}")


def address(pod: str, release: Release, settings: Object) -> str:
    return f"{pod}.{release.name}--pods.{release.domain}.{settings['clusterDomain']}"


def with_this_pod(files: dict[str, str], release: Release, settings: Object) -> dict[str, str]:
    founders = [f"{release.name}-{ordinal}" for ordinal in range(3)]
    places: Places = json.loads(files.get("places.json", "{}"))
    node = release.request("GET", f"/api/v1/nodes/{os.environ['NODE_NAME']}")["metadata"]
    location = node.get("labels", {}).get(settings["zoneLabel"], node["name"])
    zone = release.pod if release.pod in founders else choose_zone(location, founders, places)
    with tempfile.TemporaryDirectory(dir=RUNTIME) as path:
        folder = Path(path)
        for name, text in files.items():
            write_private(folder / name, text)
        if "authority.pem" not in files:
            machines = [f"{pod}={address(pod, release, settings)}" for pod in founders]
            run("borealis", "certs", folder, "--service", "--name=rds", f"--backup-to={settings['backup']}", *machines)
        if release.pod not in founders:
            run("borealis", "certs", folder, f"{release.pod}={address(release.pod, release, settings)}", "--zone", zone)
        if "api.crt" not in files:
            create_api_certificate(folder, release, settings)
        written = {file.name: file.read_text() for file in folder.iterdir()}
    places[release.pod] = {"zone": zone, "location": location}
    return {"storage.key": secrets.token_hex(32)} | written | {"places.json": json.dumps(places)}


def choose_zone(location: str, founders: list[str], places: Places) -> str:
    """Prefers a zone that already has a pod in this location, because a volume uses one machine of each zone."""
    if not set(founders) <= set(places):
        raise Conflict("the first three pods have not started yet")
    locations = {zone: [one["location"] for one in places.values() if one["zone"] == zone] for zone in founders}
    return min(founders, key=lambda zone: (location not in locations[zone], len(locations[zone])))


def create_api_certificate(folder: Path, release: Release, settings: Object) -> None:
    def create(name: str, extensions: list[str], *options: object) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", folder / f"{name}.key"]
        subject = ["-subj", f"/CN=Borealis {name}", *(word for one in extensions for word in ("-addext", one))]
        run("openssl", "req", "-x509", "-days", 3650, *key, *subject, *options, "-out", folder / f"{name}.crt")

    host = f"{release.name}.{release.domain}"
    hosts = [host, f"{host}.{settings['clusterDomain']}", host.removesuffix(".svc"), release.name, "localhost"]
    names = "subjectAltName=" + "".join(f"DNS:{one}," for one in hosts) + "IP:127.0.0.1"
    create("api-ca", ["keyUsage=critical,keyCertSign"])
    issuer = ["-CA", folder / "api-ca.crt", "-CAkey", folder / "api-ca.key"]
    create("api", [names, "basicConstraints=critical,CA:FALSE", "extendedKeyUsage=serverAuth"], *issuer)
    (folder / "api-ca.key").unlink()
