"""The operations of the RDS API for blue/green deployments and associated roles."""

from deployment import NEW_VERSION, Refused
from history import require
from rds_api import API, Cluster, Description, operation

from api_operations import snapshots  # isort: skip


@operation("settings")
def associate_role(d: API, number: int) -> None:
    role = {"RoleArn": f"arn:aws:iam::000000000000:role/export{number}"}
    d.on(d.production, "add_role_to_db_cluster", **role)
    d.on(d.production, "remove_role_from_db_cluster", **role)


@operation(
    "blue-green",
    weight=3,
    when=lambda d: d.is_postgresql and not d.was_global and not d.partners and "table t0" not in d.writers.state,
    has_only_rows=True,
)
def blue_green(d: API, number: int) -> None:
    """Creates a deployment under writes, and then deletes it or switches over."""
    blue, version = d.production, NEW_VERSION if d.is_upgradable and number % 4 else d.version
    d.replicate_logically({version})
    target = {"TargetEngineVersion": version, "TargetDBClusterParameterGroupName": d.group_name(version)}
    target = target if version != d.version else {}
    try:
        created = d.rds("create_blue_green_deployment", BlueGreenDeploymentName="next", Source=blue.arn, **target)
    except Refused as refusal:
        # The memory budget depends on the machine, and need not fit every instance twice.
        require("InsufficientDBInstanceCapacity" in str(refusal), "a blue/green deployment proceeds", refusal)
        return
    name = {"BlueGreenDeploymentIdentifier": created["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]}

    def reach(status: str) -> Description:
        if number % 5 == 0:
            d.restart_service(seconds=1)

        def describe() -> Description:
            found = d.rds("describe_blue_green_deployments", **name)["BlueGreenDeployments"][0]
            require(found["Status"] == status, "a blue/green deployment proceeds", found)
            return found

        return d.eventually(describe)

    other = Cluster(reach("AVAILABLE")["Target"].split(":")[-1], blue.region)
    if number % 3:
        d.settle()
        d.rds("switchover_blue_green_deployment", **name)
        other.name = reach("SWITCHOVER_COMPLETED")["Source"].split(":")[-1]
        d.points = snapshots(d)
        if target:
            blue.settings["DBClusterParameterGroup"] = d.group_name(version)
            d.version, d.parameters = version, {}
        other.instances = {one["DBInstanceIdentifier"]: "" for one in d.instances(other)}
        d.rds("delete_blue_green_deployment", **name)
        d.delete(other)
    else:
        d.rds("delete_blue_green_deployment", **name, DeleteTarget=True)
    d.settle()
