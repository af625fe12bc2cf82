"""Creates declared clusters, and describes how to connect to them."""

from typing import Any
from urllib.parse import quote
from xml.etree.ElementTree import Element

from rds import API

SCHEMES = {"aurora-postgresql": "postgresql", "aurora-mysql": "mysql"}


def create(api: API, name: str, declaration: dict[str, Any], **parameters: object) -> None:
    """Creates whatever is missing of a cluster and its instances. The chart's values describe the declaration."""
    engine = declaration.get("engine", "aurora-postgresql")
    common = {"DBClusterIdentifier": name, "Engine": engine}
    if not api.describe("DBCluster", name):
        parameters["MasterUsername"] = declaration.get("username", "master")
        parameters["DatabaseName"] = declaration.get("database", name.replace("-", "_"))
        parameters |= declaration.get("settings", {})
        if "MasterUserPassword" not in parameters:
            parameters["ManageMasterUserPassword"] = True
        api.call("CreateDBCluster", **parameters | common)
    existing = {one.findtext("DBInstanceIdentifier") for one in api.describe("DBInstance", name)}
    count, size = declaration.get("instances", 2), declaration.get("instanceClass", "db.t4g.medium")
    unused = [f"{name}-{number}" for number in range(1, count + 1) if f"{name}-{number}" not in existing]
    for identifier in unused[: max(0, count - len(existing))]:
        api.call("CreateDBInstance", DBInstanceIdentifier=identifier, DBInstanceClass=size, **common)


def login(api: API, cluster: Element) -> dict[str, str]:
    """Returns the master user's login. The password is empty unless the service manages it."""
    fields = {"engine": "Engine", "host": "Endpoint", "reader-host": "ReaderEndpoint", "port": "Port"}
    fields |= {"username": "MasterUsername", "database": "DatabaseName"}
    secret = cluster.findtext("MasterUserSecret/SecretArn")
    found = {key: cluster.findtext(field, "") for key, field in fields.items()}
    return found | {"password": api.password(secret) if secret else ""}


def uri(login: dict[str, str], host: str) -> str:
    user = ":".join(quote(login[key], safe="") for key in ("username", "password") if login[key])
    return f"{SCHEMES[login['engine']]}://{user}@{host}:{login['port']}/{quote(login['database'], safe='')}"
