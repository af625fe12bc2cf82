"""A client for the API of the service in this container.

It ignores the AWS variables of the environment, which belong to the backup destination.
"""

import configparser
import hashlib
import hmac
import http.client
import json
import ssl
import time
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from system import API_PORT, DIRECTORY, Problem

REGION = "eu-west-1"
CREDENTIALS = DIRECTORY / "credentials"


def profiles() -> configparser.ConfigParser:
    parser = configparser.ConfigParser(interpolation=None, strict=False)
    parser.read(CREDENTIALS)
    return parser


def access_key() -> tuple[str, str]:
    """Returns the ID and the secret of the first key with full access."""
    for profile in profiles().values():
        if {"aws_access_key_id", "aws_secret_access_key"} <= set(profile) and "database_users" not in profile:
            return profile["aws_access_key_id"], profile["aws_secret_access_key"]
    raise Problem(f"{CREDENTIALS} has no access key yet")


def client_environment(endpoint: str) -> dict[str, str]:
    """Returns the variables that direct the AWS tools to the service."""
    key, secret = access_key()
    return {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_ACCESS_KEY_ID": key,
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_REGION": REGION,
        "AWS_DEFAULT_REGION": REGION,
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def signed(service: str, headers: dict[str, str], body: str) -> dict[str, str]:
    """Adds Signature Version 4 to the headers of a POST request."""
    key, secret = access_key()
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = dict(sorted((headers | {"host": f"127.0.0.1:{API_PORT}", "x-amz-date": now}).items()))
    names, scope = ";".join(headers), f"{now[:8]}/{REGION}/{service}/aws4_request"
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    request = f"POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body.encode()).hexdigest()}"
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    signature = f"AWS4{secret}".encode()
    for part in [*scope.split("/"), text]:
        signature = hmac.digest(signature, part.encode(), "sha256")
    fields = f"Credential={key}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}


class API:
    def __init__(self, authority: Path | None = None) -> None:
        self.tls = ssl.create_default_context(cafile=authority) if authority else None

    def post(self, service: str, headers: dict[str, str], body: str) -> tuple[int, str]:
        connection = (
            http.client.HTTPSConnection("127.0.0.1", API_PORT, timeout=60, context=self.tls)
            if self.tls
            else http.client.HTTPConnection("127.0.0.1", API_PORT, timeout=60)
        )
        try:
            connection.request("POST", "/", body, signed(service, headers, body))
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def call(self, action: str, **parameters: object) -> Element:
        """Calls an operation of RDS, and returns its response without XML namespaces."""
        texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in parameters.items()}
        body = urlencode(texts | {"Action": action, "Version": "2014-10-31"}, quote_via=quote)
        status, text = self.post("rds", {"content-type": "application/x-www-form-urlencoded"}, body)
        try:
            root = ElementTree.fromstring(text)
        except ElementTree.ParseError:
            raise Problem(f"{action} failed with the status {status}") from None
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        if status != 200:
            raise Problem(f"{action} failed: {root.findtext('.//Message')}")
        return root

    def describe(self, kind: str, cluster: str = "") -> list[Element]:
        """Returns every `DBCluster` or `DBInstance`, or those of one cluster."""
        selection = {"Filters.Filter.1.Name": "db-cluster-id", "Filters.Filter.1.Values.Value.1": cluster}
        parameters = selection if cluster else {}
        found: list[Element] = []
        while True:
            page = self.call(f"Describe{kind}s", **parameters)
            found += page.iter(kind)
            if not (marker := page.findtext("*/Marker")):
                return found
            parameters["Marker"] = marker

    def password(self, secret: str) -> str:
        headers = {"content-type": "application/x-amz-json-1.1", "x-amz-target": "secretsmanager.GetSecretValue"}
        status, text = self.post("secretsmanager", headers, json.dumps({"SecretId": secret}))
        if status != 200:
            raise Problem(f"GetSecretValue failed: {text}")
        password: str = json.loads(json.loads(text)["SecretString"])["password"]
        return password
