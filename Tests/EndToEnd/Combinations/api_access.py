"""Limited access keys of a service."""

import configparser
import json
from typing import Any

from botocore.exceptions import ClientError
from deployment import pick
from history import require
from rds_api import API, operation


def outcome(request: Any, **arguments: object) -> str:
    try:
        request(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "accepted"


@operation("access")
def limited_key(d: API, number: int) -> None:
    """A key sees production only if its pattern matches, changes nothing beyond its role, and ends with its removal."""
    name, region, directory = d.production.name, d.production.region, d.service.directory
    role, pattern = pick((("read-only", name), ("branches", name), ("owner", "another-*")), number)
    profiles = configparser.ConfigParser()
    profiles.read_string(d.tool("access-key", "add", directory, "team", "--role", role, "--clusters", pattern))
    if number % 2:
        d.restart_service()
    key = {"key": profiles["team"]["aws_access_key_id"], "secret": profiles["team"]["aws_secret_access_key"]}
    rds = d.service.client("rds", region, **key)
    seen = [one["DBClusterIdentifier"] for one in rds.describe_db_clusters()["DBClusters"]]
    require(seen == [name] * (pattern == name), "a limited key sees only its clusters", seen)
    copy = {"DBClusterIdentifier": "another-1", "SourceDBClusterIdentifier": name, "UseLatestRestorableTime": True}
    codes = {
        outcome(rds.modify_db_cluster, DBClusterIdentifier=d.production.arn, MasterUserPassword="other-Password-1"),
        outcome(rds.restore_db_cluster_to_point_in_time, **copy),
        *(outcome(rds.delete_db_instance, DBInstanceIdentifier=one) for one in d.production.instances),
    }
    require(codes == {"AccessDenied"}, "a limited key is refused", codes)
    d.tool("access-key", "remove", directory, "team")
    require(json.loads(d.tool("access-key", "list", directory, "--json")) == [], "a removed key is not listed", "")
    code = outcome(rds.describe_db_clusters)
    require(code == "InvalidClientTokenId", "a removed key is refused", code)
