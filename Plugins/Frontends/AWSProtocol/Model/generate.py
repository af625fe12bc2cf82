#!/usr/bin/env python3
"""Writes the shape tables and the NOTICE file in this folder from the models of the installed botocore.

ServiceModel.swift describes the format. Run this script after you add an operation to OPERATIONS.
"""

import re
import textwrap
from pathlib import Path

import botocore
import botocore.session

# For each table: botocore's name of the service, and a pattern for the operations that the table has.
OPERATIONS = {
    "rds": (
        "rds",
        r"""(Create|Modify|Delete|Describe)(DBCluster|DBInstance|DBClusterEndpoint|DBSubnetGroup|GlobalCluster)s?
        | (Start|Stop|Failover|Reboot|Backtrack)DBCluster | RebootDBInstance | DescribeDBClusterBacktracks
        | (Create|Modify|Delete|Describe|Reset|Copy)DB(Cluster)?ParameterGroups?
        | Describe(DB|EngineDefault)(Cluster)?Parameters
        | (Create|Delete|Describe|Copy)DB(Cluster)?Snapshots? | (Describe|Modify)DB(Cluster)?SnapshotAttributes?
        | RestoreDBCluster(FromSnapshot|ToPointInTime) | (RemoveFrom|Switchover|Failover)GlobalCluster
        | (AddTagsTo|RemoveTagsFrom|ListTagsFor)Resource | (AddRoleTo|RemoveRoleFrom)DBCluster
        | Describe(DBEngineVersions|OrderableDBInstanceOptions|Events|EventCategories|PendingMaintenanceActions)
        | (Create|Delete|Describe)DBSecurityGroups? | (Authorize|Revoke)DBSecurityGroupIngress
        | (Create|Modify|Delete)DBProxy | DescribeDBProxies | (Create|Delete|Describe)DBProxyEndpoints?
        | (Register|Deregister|Describe)DBProxyTargets | (Modify|Describe)DBProxyTargetGroups?
        | (Describe|Delete)DBClusterAutomatedBackups? | DescribeCertificates
        | (Create|Describe|Switchover|Delete)BlueGreenDeployments?
        | DescribeDBLogFiles | DownloadDBLogFilePortion | (Enable|Disable)HttpEndpoint | PromoteReadReplicaDBCluster""",
    ),
    "sts": ("sts", "GetCallerIdentity"),
    "cloudWatch": ("cloudwatch", "GetMetricStatistics|GetMetricData|ListMetrics"),
    "autoScaling": ("application-autoscaling", ".*"),
    "secretsManager": ("secretsmanager", ".*"),
    "insights": ("pi", "GetResource.*|DescribeDimensionKeys|GetDimensionKeyDetails|ListAvailable.*"),
    "logs": (
        "logs",
        r"""(Create|Delete|Describe)LogGroups? | DescribeLogStreams | GetLogEvents | (Put|Delete)RetentionPolicy
        | (Tag|Untag|ListTagsFor)Resource""",
    ),
    "ec2": (
        "ec2",
        r"""(Create|Delete|Describe)SecurityGroups? | (Authorize|Revoke)SecurityGroup(Ingress|Egress)
        | UpdateSecurityGroupRuleDescriptions(Ingress|Egress)
        | (Describe|Modify)SecurityGroupRules | (Create|Delete)Tags | Describe(AvailabilityZones|NetworkInterfaces)""",
    ),
    "iam": (
        "iam",
        r"""(Create|Get|Update|Delete|Tag|Untag)Role | UpdateRoleDescription | UpdateAssumeRolePolicy | ListRoleTags
        | (Attach|Detach)RolePolicy | List(Attached)?RolePolicies | ListInstanceProfilesForRole""",
    ),
    "kms": (
        "kms",
        r"""(Create|Describe)Key | (Get|Put)KeyPolicy | GetKeyRotationStatus | ScheduleKeyDeletion
        | UpdateKeyDescription | (Tag|Untag)Resource | ListResourceTags""",
    ),
    "dataAPI": ("rds-data", "(?!ExecuteSql).*"),
}
FILES = {"ShapeTable+RDS.swift": ["rds"], "ShapeTable.swift": [name for name in OPERATIONS if name != "rds"]}
SCALARS = {
    "string": "s",
    "boolean": "b",
    "integer": "i",
    "long": "l",
    "float": "d",
    "double": "d",
    "timestamp": "t",
    "blob": "x",
}
NOTICE = """\
The files ShapeTable.swift and ShapeTable+RDS.swift are derived from the service models of botocore {version}
(https://github.com/boto/botocore). They contain the names and types of operations, members and errors.

Botocore
Copyright 2012-2022 Amazon.com, Inc. or its affiliates. All Rights Reserved.
Licensed under the Apache License, Version 2.0.
"""


def table(model: dict, pattern: str) -> list[str]:
    """Returns the words of one service's table."""
    shapes = model["shapes"]
    metadata = model["metadata"]
    # EC2 gives a member one name in requests and another in responses, so the table has those names.
    is_ec2 = metadata["protocol"] == "ec2"
    order: list[tuple[str, bool]] = []

    def reference(use: dict | None, is_input: bool) -> str:
        name = use["shape"] if use else ""
        if name and shapes[name]["type"] in SCALARS:
            return SCALARS[shapes[name]["type"]]
        key = (name, is_ec2 and is_input)
        if key not in order:
            order.append(key)
        return str(order.index(key))

    def wire_name(member: str, use: dict, is_input: bool) -> str:
        assert "location" not in use and (is_ec2 or "locationName" not in use), member
        name = use.get("locationName", member)
        return use.get("queryName", name[0].upper() + name[1:]) if is_input else name

    words = [f"={metadata['apiVersion']},{metadata.get('targetPrefix', '')},{metadata.get('xmlNamespace', '')}"]
    errors = set()
    for name, operation in model["operations"].items():
        if re.fullmatch(pattern, name, re.VERBOSE):
            given, returned = reference(operation.get("input"), True), reference(operation.get("output"), False)
            words.append(f"@{name},{given},{returned},{operation['http']['requestUri']}".removesuffix(",/"))
            errors |= {error["shape"] for error in operation.get("errors", [])}
    is_query = metadata["protocol"] == "query"
    for name in sorted(errors):
        error = shapes[name].get("error", {})
        code, status = error.get("code", name), error.get("httpStatusCode", 400)
        if status != 400 or (code != name and not is_query):
            words.append(f"!{code},{status}" + ("" if is_query or code == name else f",{name}"))
    # The list grows while it is traversed.
    for name, is_input in order:
        shape = shapes[name] if name else {"type": "structure", "members": {}}
        assert not shape.get("flattened") and not shape.get("document"), name
        if shape["type"] == "list":
            element = "" if is_input else shape["member"].get("locationName", "member")
            words.append(f"[{reference(shape['member'], is_input)},{element}".removesuffix(",member"))
        elif shape["type"] == "map":
            words.append(f"<{reference(shape['value'], is_input)}")
        else:
            words.append("(" if shape.get("union") else "{")
            for member, use in shape["members"].items():
                mark = "*" if member in shape.get("required", []) else ""
                words.append(f"{mark}{wire_name(member, use, is_input)},{reference(use, is_input)}".removesuffix(",s"))
    return words


def main() -> None:
    folder = Path(__file__).parent
    loader = botocore.session.get_session().get_component("data_loader")
    for file, names in FILES.items():
        lines = ["// Written by generate.py; do not edit. NOTICE names the source.", "#if API"]
        lines.append("  extension ServiceModel {")
        for name in names:
            service, pattern = OPERATIONS[name]
            text = " ".join(table(loader.load_service_model(service, "service-2"), pattern))
            wrapped = textwrap.wrap(text, 114, break_long_words=False, break_on_hyphens=False)
            lines += [f"    static let {name} = ServiceModel(", '      """']
            lines += [f"      {line}" for line in wrapped] + ['      """)']
        (folder / file).write_text("\n".join([*lines, "  }", "#endif", ""]))
    (folder / "NOTICE").write_text(NOTICE.format(version=botocore.__version__))


if __name__ == "__main__":
    main()
