"""A local API server, with as much of Kubernetes as Helm's lookups and the pods use."""

import contextlib
import http.client
import json
import os
import tempfile
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from unittest import mock

Object = dict[str, Any]
CORE = "/api/v1/namespaces/db"
KINDS = {
    "/api/v1": ["ConfigMap", "Node", "Secret", "Service", "ServiceAccount"],
    "/apis/apps/v1": ["StatefulSet"],
    "/apis/policy/v1": ["PodDisruptionBudget"],
    "/apis/rbac.authorization.k8s.io/v1": ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
}
GROUPS = [path.split("/")[2] for path in KINDS if path.startswith("/apis/")]
DISCOVERY: dict[str, Object] = {
    "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
    "/api": {"versions": ["v1"]},
    "/apis": {"groups": [{"name": g, "versions": [{"groupVersion": f"{g}/v1", "version": "v1"}]} for g in GROUPS]},
}


def merged(target: Any, patch: Any) -> Any:
    """Applies a JSON merge patch."""
    if not isinstance(patch, dict):
        return patch
    result = (target or {}) | {key: merged((target or {}).get(key), value) for key, value in patch.items()}
    return {key: value for key, value in result.items() if value is not None}


class Handler(BaseHTTPRequestHandler):
    server: "Kubernetes"

    def do_GET(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        with self.server.lock:
            code, answer = self.server.answer(self.command, self.path.partition("?")[0], body)
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_DELETE = do_PATCH = do_POST = do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        pass


class Kubernetes(ThreadingHTTPServer):
    def __init__(self, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), Handler)
        self.lock = threading.Lock()
        self.objects: dict[str, Object] = {}
        self.writes: list[str] = []

    def answer(self, method: str, path: str, body: Object) -> tuple[int, Object]:
        if method != "GET":
            self.writes.append(path)
        if path in DISCOVERY:
            return 200, DISCOVERY[path]
        if path in KINDS:
            kinds = [{"kind": one, "name": f"{one.lower()}s", "namespaced": one != "Node"} for one in KINDS[path]]
            return 200, {"kind": "APIResourceList", "resources": kinds}
        if path.endswith(("/nodes", "/pods", "/services")):
            items = [one for name, one in self.objects.items() if name.startswith(path)]
            return 200, {"apiVersion": "v1", "kind": "List", "items": items}
        path = f"{path}/{body['metadata']['name']}" if method == "POST" else path.removesuffix("/status")
        if (path in self.objects) == (method == "POST"):
            return (409 if method == "POST" else 404), {"message": path}
        if method == "DELETE":
            return 200, self.objects.pop(path)
        if method != "GET":
            version = self.objects.get(path, {}).get("metadata", {}).get("resourceVersion", "0")
            if body.get("metadata", {}).get("resourceVersion", version) != version:
                return 409, {"message": f"{path} has changed"}
            body = merged(body, {"metadata": {"resourceVersion": str(int(version) + 1)}})
        self.objects[path] = merged(self.objects.get(path), body)
        return 200, self.objects[path]


@contextlib.contextmanager
def running() -> Iterator[Kubernetes]:
    """Starts a server, and directs Helm and the entry point of the pod rds-0 in the namespace db to it."""
    with Kubernetes() as server, tempfile.TemporaryDirectory() as folder:
        configuration = {
            "clusters": [{"name": "mock", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
            "contexts": [{"name": "mock", "context": {"cluster": "mock"}}],
            "current-context": "mock",
        }
        for name, text in {"namespace": "db", "token": "dummy", "config": json.dumps(configuration)}.items():
            Path(folder, name).write_text(text)
        variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(server.server_port)}
        variables |= {"POD_NAME": "rds-0", "KUBECONFIG": f"{folder}/config", "HOME": folder}
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            with (
                mock.patch.dict(os.environ, variables, clear=True),
                mock.patch("release.ACCOUNT", Path(folder)),
                mock.patch("ssl.create_default_context"),
                mock.patch("http.client.HTTPSConnection", lambda *address, **_: http.client.HTTPConnection(*address)),
            ):
                yield server
        finally:
            server.shutdown()
