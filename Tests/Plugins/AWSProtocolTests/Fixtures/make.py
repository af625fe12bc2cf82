#!/usr/bin/env python3
"""Writes requests.json: requests that botocore has serialized and signed. It sends nothing."""

import base64
import datetime
import json
import os
from pathlib import Path

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import botocore.serialize
import botocore.session

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
TIME = datetime.datetime(2026, 1, 31, 12, 0, 0, 250000, tzinfo=datetime.timezone.utc)
METRIC = {
    "Namespace": "AWS/RDS",
    "MetricName": "CPUUtilization",
    "Dimensions": [{"Name": "DBInstanceIdentifier", "Value": "a"}],
    "StartTime": TIME.replace(microsecond=0),
    "EndTime": TIME.replace(microsecond=0, hour=13),
    "Period": 60,
}
CLUSTER = {
    "DBClusterIdentifier": "a",
    "Engine": "aurora-postgresql",
    "Port": 5432,
    "DeletionProtection": True,
    "VpcSecurityGroupIds": [],
    "Tags": [{"Key": "<é> &+%", "Value": ""}],
    "ServerlessV2ScalingConfiguration": {"MinCapacity": 0.5},
}
STATEMENT = {
    "resourceArn": "r",
    "secretArn": "s",
    "sql": 'SELECT\n"😀"',
    "parameters": [{"name": "b", "value": {"blobValue": b"\x00\xff"}}],
}
CASES = [
    ("cluster", "rds", "query", "CreateDBCluster", CLUSTER),
    ("identity", "sts", "get", "GetCallerIdentity", {}),
    ("metric-query", "cloudwatch", "query", "GetMetricStatistics", METRIC),
    ("metric-json", "cloudwatch", "json", "GetMetricStatistics", METRIC),
    ("metric-cbor", "cloudwatch", "smithy-rpc-v2-cbor", "GetMetricStatistics", METRIC),
    ("secret", "secretsmanager", "json", "GetSecretValue", {"SecretId": "a"}),
    ("statement", "rds-data", "rest-json", "ExecuteStatement", STATEMENT),
]


def signed(service: str, protocol: str, operation: str, parameters: dict) -> dict:
    model = botocore.session.get_session().get_service_model(service)
    serializer = botocore.serialize.create_serializer(protocol.replace("get", "query"), include_validation=False)
    parts = serializer.serialize_to_request(parameters, model.operation_model(operation))
    headers = {"Host": "127.0.0.1:7480", "X-Spaces": "a   b", **parts["headers"]}
    request = botocore.awsrequest.AWSRequest("POST", "http://127.0.0.1:7480" + parts["url_path"], headers)
    if protocol == "get":
        request.method, request.params = "GET", dict(reversed(parts["body"].items()))
    else:
        request.data = parts["body"]
    botocore.auth.get_current_datetime = lambda: TIME
    keys = botocore.credentials.Credentials("EXAMPLEKEY", "example-secret")
    botocore.auth.SigV4Auth(keys, model.signing_name, "eu-west-1").add_auth(request)
    prepared = request.prepare()
    body = prepared.body.encode() if isinstance(prepared.body, str) else prepared.body or b""
    return {
        "method": prepared.method,
        "uri": prepared.url.removeprefix("http://127.0.0.1:7480"),
        "headers": dict(prepared.headers),
        "body": base64.b64encode(body).decode(),
    }


if __name__ == "__main__":
    requests = {name: signed(*case) for name, *case in CASES}
    Path(__file__).with_name("requests.json").write_text(json.dumps(requests, indent=1) + "\n")
