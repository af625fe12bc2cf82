"""Applies the clusters and the networks in the chart's values, and publishes the Secrets for applications.

A declaration is applied only when it differs from the one that its Secret records, so that later changes through the
API, such as renaming a cluster, are not undone.
"""

import hashlib
import ipaddress
import json

import clusters
import rds
from release import Object, Release, encoded
from system import API_PORT, DIRECTORY, RUNTIME, Problem

APPLIED = "borealis/applied"


class Secret:
    def __init__(self, release: Release, name: str, declaration: object) -> None:
        self.release, self.name = release, name
        self.found = release.find(f"secrets/{name}")
        metadata = self.found.get("metadata", {})
        if self.found and not release.labels("access").items() <= metadata.get("labels", {}).items():
            raise Problem(f"the Secret {name} exists, but does not belong to this release")
        self.digest = hashlib.sha256(json.dumps(declaration, sort_keys=True).encode()).hexdigest()
        self.is_applied = metadata.get("annotations", {}).get(APPLIED) == self.digest

    def write(self, files: dict[str, str]) -> None:
        metadata = self.release.metadata(self.name, "access") | {"annotations": {APPLIED: self.digest}}
        secret = {"metadata": metadata, "data": encoded(files)}
        if not self.found:
            self.release.request("POST", "secrets", secret)
        elif not self.is_applied or self.found.get("data") != secret["data"]:
            self.release.request("PATCH", f"secrets/{self.name}", secret)


def apply(release: Release, api: rds.API) -> None:
    settings, problems = release.settings(), []
    try:
        apply_access(release, api, settings["allowedNetworks"])
    except (Problem, ValueError) as problem:
        problems.append(f"allowedNetworks: {problem}")
    for name, declaration in settings["clusters"].items():
        try:
            apply_cluster(release, api, name, declaration)
        except Problem as problem:
            problems.append(f"clusters.{name}: {problem}")
    if problems:
        raise Problem("; ".join(problems))


def apply_access(release: Release, api: rds.API, networks: list[str]) -> None:
    secret = Secret(release, f"{release.name}--api", networks)
    if not secret.is_applied:
        group, wanted = {"DBSecurityGroupName": "default"}, {str(ipaddress.ip_network(one)) for one in networks}
        present = {one.text for one in api.call("DescribeDBSecurityGroups", **group).iter("CIDRIP") if one.text}
        for network in wanted - present:
            api.call("AuthorizeDBSecurityGroupIngress", CIDRIP=network, **group)
        for network in present - wanted:
            api.call("RevokeDBSecurityGroupIngress", CIDRIP=network, **group)
    files = {"ca.crt": RUNTIME / "api-ca.crt", "database-ca.crt": DIRECTORY / "ca.crt"}
    secret.write(
        rds.client_environment(f"https://{release.name}.{release.domain}:{API_PORT}")
        | {name: path.read_text() for name, path in files.items()}
        | {"metrics-token": (DIRECTORY / "metrics-token").read_text().strip()}
    )


def apply_cluster(release: Release, api: rds.API, name: str, declaration: Object) -> None:
    secret = Secret(release, f"{release.name}-{name}", declaration)
    if not secret.is_applied:
        # The cluster's version may be one that the image of the remaining pods lacks.
        if not api.describe("DBCluster", name) and release.is_rolling_out():
            raise Problem("it will be created when all pods have been updated")
        clusters.create(api, name, declaration, StorageEncrypted=True)
    for cluster in api.describe("DBCluster", name):
        login = clusters.login(api, cluster)
        uris = {"uri": clusters.uri(login, login["host"]), "reader-uri": clusters.uri(login, login["reader-host"])}
        secret.write(login | uris | {"ca.crt": (DIRECTORY / "ca.crt").read_text()})
