"""The operations of the RDS API for tagged settings, minor versions and pauses."""

import datetime

from history import require
from rds_api import API, operation

from api_operations import modify  # isort: skip


@operation("settings")
def tagged_setting(d: API, number: int) -> None:
    """The cluster is available again only when it has the setting, or has reset it."""
    resource = {"ResourceName": d.production.arn}
    values = {"maxReaderLag": f"{20 + number}s", "backupScrubDays": f"{1 + number % 365}d"}
    tags = [{"Key": f"borealis:setting:{name}", "Value": value} for name, value in values.items()]
    d.rds("add_tags_to_resource", **resource, Tags=tags)
    d.settle()
    d.rds("remove_tags_from_resource", **resource, TagKeys=[tag["Key"] for tag in tags])
    d.settle()


@operation("versions", when=lambda d: d.has_features and not d.is_upgradable and d.performed.count("patch") < 3)
def patch(d: API, number: int) -> None:
    head, _, last = d.describe(d.production)["EngineVersion"].rpartition(".")
    modify(d, {}, EngineVersion=f"{head}.{int(last) + 1}")


# The attempts with retired passwords would keep the cluster running.
@operation("instances", when=lambda d: not (d.was_global or d.proxy_address or d.retired_passwords or d.partners))
def pause(d: API, number: int) -> None:
    """Makes all instances serverless until the cluster has paused, and a client has resumed it."""
    cluster, limits = d.production, {"MinCapacity": 0, "MaxCapacity": 1, "SecondsUntilAutoPause": 2}
    began, former = datetime.datetime.now(datetime.UTC), dict(cluster.instances)

    def resize(sizes: dict[str, str]) -> None:
        for name, size in sorted(sizes.items()):
            d.rds("modify_db_instance", DBInstanceIdentifier=name, DBInstanceClass=size, ApplyImmediately=True)
            cluster.instances[name] = size
            d.settle()

    def is_paused() -> None:
        events = d.rds("describe_events", StartTime=began, EventCategories=["serverless"])["Events"]
        require("paus" in str(events), "an idle cluster pauses", events)

    modify(d, {}, ServerlessV2ScalingConfiguration=limits)
    resize(dict.fromkeys(former, "db.serverless"))
    d.stop_clients()
    d.eventually(is_paused)
    d.check_data()
    modify(d, {}, ServerlessV2ScalingConfiguration={"MinCapacity": 0.5, "MaxCapacity": 1})
    resize(former)
