"""The Helm release of this pod, and its objects in the API of Kubernetes."""

import base64
import functools
import http.client
import json
import os
import ssl
from pathlib import Path
from typing import Any
from urllib.parse import quote

from system import Problem

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
COMPONENT = "app.kubernetes.io/component"
INSTANCE = "app.kubernetes.io/instance"
TIMEOUT = 15
Object = dict[str, Any]


class Conflict(Problem):
    """The object already exists, or has changed since it was read."""


class Missing(Problem):
    """The object does not exist."""


class Denied(Problem):
    """The pod's service account does not exist, or lacks a permission."""


def encoded(files: dict[str, str]) -> dict[str, str]:
    return {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}


def decoded(secret: Object) -> dict[str, str]:
    return {name: base64.b64decode(text).decode() for name, text in secret.get("data", {}).items()}


def is_serving(pod: Object) -> bool:
    conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Release:
    def __init__(self) -> None:
        self.pod = os.environ["POD_NAME"]
        self.name, _, ordinal = self.pod.rpartition("-")
        self.ordinal = int(ordinal)
        self.namespace = (ACCOUNT / "namespace").read_text()
        self.domain = f"{self.namespace}.svc"
        self.tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")

    def request(self, method: str, path: str, body: Object | None = None, timeout: float = TIMEOUT) -> Object:
        """Sends a request. A relative path names an object of the core group in this namespace."""
        host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
        # The kubelet replaces the token before it expires.
        headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"}
        headers["Content-Type"] = "application/merge-patch+json" if method == "PATCH" else "application/json"
        url = path if path.startswith("/") else f"/api/v1/namespaces/{self.namespace}/{path}"
        connection = http.client.HTTPSConnection(host, port, timeout=timeout, context=self.tls)
        try:
            connection.request(method, url, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 300:
            reason = json.loads(text).get("message") if text.startswith("{") else text
            kind = {401: Denied, 403: Denied, 404: Missing, 409: Conflict}.get(response.status, Problem)
            raise kind(f"Kubernetes answered: {reason}")
        answer: Object = json.loads(text)
        return answer

    def find(self, path: str) -> Object:
        """Returns an object, which is empty if it does not exist."""
        try:
            return self.request("GET", path)
        except Missing:
            return {}

    def select(self, kind: str, component: str, timeout: float = TIMEOUT) -> dict[str, Object]:
        selector = quote(",".join(f"{name}={value}" for name, value in self.labels(component).items()))
        found = self.request("GET", f"{kind}?labelSelector={selector}", timeout=timeout)
        return {one["metadata"]["name"]: one for one in found["items"]}

    def serving_peers(self) -> list[str]:
        return [name for name, pod in self.select("pods", "machine").items() if name != self.pod and is_serving(pod)]

    def others_serve(self) -> bool:
        return bool(self.serving_peers())

    def is_rolling_out(self) -> bool:
        pods = self.select("pods", "machine").values()
        return len({pod["metadata"]["labels"].get("controller-revision-hash") for pod in pods}) > 1

    def labels(self, component: str) -> dict[str, str]:
        return {"app.kubernetes.io/name": "borealis", INSTANCE: self.name, COMPONENT: component}

    def stateful_set(self) -> Object:
        return self.request("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")

    def settings(self) -> Object:
        settings: Object = json.loads(self.request("GET", f"configmaps/{self.name}")["data"]["settings.json"])
        return settings

    @functools.cached_property
    def owner(self) -> Object:
        uid = self.request("GET", f"configmaps/{self.name}")["metadata"]["uid"]
        return {"apiVersion": "v1", "kind": "ConfigMap", "name": self.name, "uid": uid}

    def metadata(self, name: str, component: str) -> Object:
        """Returns the metadata of an object that Kubernetes deletes together with the release."""
        return {"name": name, "labels": self.labels(component), "ownerReferences": [self.owner]}
