"""The table of all test parts. Documentation/Internals/Testing.md explains the tiers.

The numbers of each part are its usual wall time beside other parts on two cores, and its timeout, in seconds.
"""

import os
from dataclasses import replace
from functools import partial

from part import Part, Tier

QUICK, CI, LONG = Tier.QUICK, Tier.CI, Tier.LONG
# CI runs long parts until their usual times add up to this.
LONG_BUDGET_SECONDS = 300
# The parts of the CI tier whose names begin like this run even when CI's time budget is used up.
REQUIRED = ("released-", "package", "combinations", "chart")
# The tests with these reasons are skipped on a machine that can run everything else.
EXPECTED_SKIPS = ("this process may forward", "writes missing fixtures")

# Source folders.
BASE = ("Modules/Base/",)
VOLUME = (*BASE, "Modules/Storage/StorageNode", "Modules/Storage/Volume", "Modules/Protocols/ReplicationPolicy/")
DISKS = ("Modules/Protocols/StorageBackend/", "Modules/Storage/StorageFleet/", "Plugins/StorageBackend/Files/")
FILES = ("Modules/Storage/FileSystem/",)
MOUNT = (*FILES, "Plugins/FileSystemMounter/")
BACKUP = ("Modules/Storage/Archive/", "Modules/Storage/Backup/")
SQLITE = (*FILES, "Plugins/ComputeEngine/SQLite/")
POSTGRESQL = (*MOUNT, "Plugins/ComputeEngine/PostgreSQL/", "Tests/PostgreSQLTests/")
MYSQL = ("Plugins/ComputeEngine/MySQL/", "Plugins/Support/DatabaseServer/", "Tests/MySQLTests/")
HOSTS = ("Modules/ControlPlane/", "Modules/Library/Machines/", "Plugins/Transport/", "Plugins/MetadataStore/Etcd/")
REGIONS = (
    "Modules/Storage/Global/",
    "Modules/Library/Machines/Regions/",
    "Modules/Library/Machines/Roles/",
    "Modules/ControlPlane/Leadership/",
)
KEYS = ("Plugins/Encryption/", "Plugins/KeyProvider/", "Modules/Protocols/KeyProvider/", "Tests/Security/")
ACCESS = ("Modules/Library/Service/Security/", "Modules/Library/Service/Audit/", "Tests/Security/")
SIMULATOR = ("Modules/Testing/Simulation/",)
CEPH = ("Plugins/StorageBackend/RADOS/", "Tests/Ceph/", "Tests/RADOSTests/")

# Swift tests that are too slow for the quick tier.
SLOW_MODELS = (
    r"^WireTests\.FuzzTests/(?!payloads)|^FileSystemTests\.TreeModelTests"
    r"|^VolumeTests\.(RecoveryModelTests|\w+/modelReadingAhead)"
)
# These tests compute for seconds without suspending, which would stall the clusters of their targets' other tests.
COMPUTING = (
    r"^ClusterSeamTests\.((EndpointResolver|Scaler)ConformanceTests|PredictiveScalingTests/(?!aRunningCluster))"
    r"|^ControlTests\.SettingDeclarationTests/aSealedText"
    r"|^MachinesTests\.(FormatTests|FormatLevelTests/everyVersion)"
)
PLANTED_BUGS = r"^SimulationTests\.(PlantedBugTests/isFound|MachineTests/plantedBugsAreFound)"
SLOW_MOUNT = r"^MountTests\.ScratchTests/contentsAreWhatWasWritten"
PG = r"^PostgreSQLTests\."
SLOW_PG_ENGINE = PG + r"PostgreSQLTests/(EngineTests/conforms|ScratchTests|HealthTests/whatUsersDrop|QuorumTests)"
SLOW_PG_READERS = PG + (
    r"PostgreSQLTests/(ViewTests/(aWriterThatRewrites|aTableMadeSince|aFastLoad|aReaderThatStandsStill)"
    r"|ClusterTests/(aReaderWaitsForSavepoints|aReaderThatCannotGoOn))"
)
PG_STOPS = PG + r"PostgreSQLTests/(Stop|Slot)Tests"
PG_RARE_CASES = PG + (
    r"PostgreSQLTests/(ViewTests/(aReaderWhoseReadPoint|readersFollowWhatever|logThatSomebodyReads|aReaderShowsAll)"
    r"|FullDiskTests/roomThatWasGranted|ClusterTests/aTablespaceWithin)"
)
SLOW_PG = f"{SLOW_PG_ENGINE}|{SLOW_PG_READERS}|{PG_STOPS}|{PG_RARE_CASES}"
PG_CLUSTERS = PG + r"PostgreSQLTests/(Cluster|Up|UpKill|LongFork)Tests"
MYSQL_USE = 'Tests/Machines/mysql_engine.py "$BOREALIS"'
MYSQL_BASICS = "clients privileges parameters dump readers kills repeated_ddl xa"
MYSQL_SERVERS = r"^MySQLTests\.ServerTests/"
KEY_SERVICES = r"^SecurityTests\.KeyServiceTests"
S3_SERVER = r"^BackupSinkTests\.S3ServerTests"
CEPH_QUICK = r"^RADOSTests\.RADOS(Volume|MetadataStore)Tests"
CEPH_FULL = r"^RADOSTests\.RADOSFullPoolTests"

AWS_MYSQL = ("aws", "mysql", "mariadb")
WITH_PROXY = ("aws", "postgresql17")
WITH_CEPH = "Tests/Ceph/cluster.sh run"
# The tests' packages are hardly compressed, which would take minutes.
BUILD_PACKAGE = (
    'rm -rf "$folder"; Modules/Server/Debian/link.sh "$(dirname "$BOREALIS")" "$folder/borealis"; '
    'DPKG_DEB_COMPRESSOR_LEVEL=0 Modules/Server/Debian/make.sh "$folder/borealis" "$folder"'
)
SERVICE = ("Modules/Server/API/", "Modules/Server/Lifecycle/")
MONITORING = ("Modules/Server/Console/", "Modules/Library/Service/Monitoring/", "Modules/ControlPlane/Metrics/")


def targets(*names: str) -> str:
    """Selects all tests of these test targets."""
    return rf"^({'|'.join(names)})Tests\."


def with_mysql(series: str) -> str:
    """A command prefix that makes the Swift tests use this release series of MySQL, or fail."""
    return f'env PATH="/opt/mysql-{series}/bin:$PWD/.build-mysql-{series}/bin:$PATH" BOREALIS_MYSQL_SERIES={series}'


def aws(script: str, scenarios: str = "", folder: str = "API") -> str:
    """The command that runs a script with the pinned AWS CLI and boto3."""
    path = "$PWD/.build-aws/bin:$PATH:$PWD/.build-mysql-8.4/bin"
    return f'env PATH="{path}" Tests/{folder}/{script} "$BOREALIS" {scenarios}'


def scripts(folder: str, /, **scenarios: str) -> str:
    """The command that runs scenarios of the scripts in a folder of Tests."""
    return "; ".join(aws(f"{script}.py", names, folder) for script, names in scenarios.items())


security, operations, features = (partial(scripts, folder) for folder in ("Security", "Operations", "Features"))


def combinations(name: str, tier: Tier, seconds: int, options: str) -> Part:
    """A run of the combination test on the installed package."""
    command = (
        f'folder=$BUILD/{name}-package; {BUILD_PACKAGE}; Tests/Package/installed.sh "$folder"/borealis_*.deb '
        f".build-aws/bin/python3 Tests/Combinations/run.py /usr/bin/borealis {options}"
    )
    needs = (*WITH_PROXY, "mysql", "mariadb", "etcd", "nftables", "package")
    return Part(name, tier, seconds, 1500 + 3 * seconds, command, alone=True, needs=needs, needs_root=True)


def containers(name: str, seconds: int, *needs: str) -> Part:
    """A test of the container image, which is built from the package."""
    command = (
        f'folder=$BUILD/{name}-package; {BUILD_PACKAGE}; env PATH="$PWD/.build-aws/bin:$PATH" '
        f'Tests/Containers/{name}.py "$folder"/borealis_*.deb'
    )
    needs = ("aws", "package", "image", *needs)
    return Part(name, LONG, seconds, 1500 + 3 * seconds, command, alone=True, needs=needs, needs_root=True)


def campaign(name: str, option: str, seeds: int, seconds: int, sources: tuple[str, ...]) -> list[Part]:
    """A simulator campaign on new seeds: a tenth of them in the quick tier, and `seeds` others in the long tier."""
    run = f'"$BOREALIS" sim {option} --threads 1'
    length = f'if [ -n "${{SIM_MINUTES:-}}" ]; then n="--minutes $SIM_MINUTES"; else n="--seeds {seeds}"; fi'
    long = f'{length}; {run} --seed "$((SEED + {seeds}))" $n'
    timeout = 1800 + 60 * int(os.environ.get("SIM_MINUTES") or 0)
    return [
        Part(f"sim-{name}", QUICK, seconds // 10, 900, f'{run} --seed "$SEED" --seeds {seeds // 10}', computes=True),
        Part(f"sim-{name}-long", LONG, seconds, timeout, long, computes=True, sources=sources + SIMULATOR),
    ]


# Swift has one thread for each CPU. Tests of state machines never suspend, and clients of mounts and of the router
# block, so neither shares a process with tests of clusters. `width` limits the clusters that run at a time, because
# too many look like lost instances to each other.
# fmt: off
PARTS = [
    # Swift tests.
    Part("state-machines", QUICK, 110, 900, computes=True, width=1, skip=SLOW_MODELS,
         tests=targets("Core", "Wire", "ReplicationPolicy", "StorageNode", "Volume", "Archive") + f"|{COMPUTING}"),
    Part("simulation", QUICK, 110, 1200, tests=targets("Simulation"), skip=PLANTED_BUGS, computes=True, width=1),
    Part("planted-bugs", CI, 150, 1200, tests=PLANTED_BUGS, computes=True, width=1),
    Part("tidy", QUICK, 30, 600, tests=targets("Tidy"), computes=True, width=1),
    Part("file-system", QUICK, 50, 900, tests=targets("FileSystem", "Allocation"), skip=SLOW_MODELS, width=1),
    Part("models-long", LONG, 210, 1800, tests=SLOW_MODELS, computes=True, width=1, sources=VOLUME + FILES),
    Part("storage-backends", QUICK, 30, 900, tests=targets("StorageBackend")),
    Part("volumes", QUICK, 90, 900, tests=targets("VolumeHost", "Transport"), width=4),
    Part("crash", QUICK, 60, 900, tests=targets("Crash")),
    Part("crash-long", LONG, 200, 1800, "env BOREALIS_KILLS=200", tests=r"^CrashTests\.CrashTests/killNine",
         sources=VOLUME + DISKS + SQLITE),
    Part("sqlite", QUICK, 110, 900, tests=targets("SQLite", "GRDB", "Foundation", "Shell"), width=4),
    Part("mount", QUICK, 70, 900, tests=targets("Mount"), skip=SLOW_MOUNT),
    Part("mount-long", LONG, 60, 900, tests=SLOW_MOUNT, sources=MOUNT),
    Part("router", QUICK, 30, 900, tests=targets("Router"), width=1),
    Part("backup-sinks", QUICK, 15, 600, tests=targets("BackupSink"), skip=S3_SERVER, width=1),
    Part("s3", QUICK, 15, 600, tests=S3_SERVER, needs=("minio",)),
    Part("clusters", QUICK, 90, 1200, tests=targets("Cluster", "ClusterSeam", "Observability", "Backup"), width=4,
         skip=COMPUTING),
    Part("control", QUICK, 80, 1200, tests=targets("Control", "Machines"), skip=COMPUTING, width=4),
    Part("aws-units", QUICK, 90, 900, tests=targets("AWSProtocol", "API", "Metrics", "Lifecycle"), width=1),
    Part("etcd", QUICK, 15, 600, tests=targets("Etcd"), width=4, alone=True,
         needs=("etcd",)),
    Part("postgresql-clusters", QUICK, 140, 1500, tests=PG_CLUSTERS, skip=SLOW_PG, width=4),
    Part("postgresql-engine", CI, 180, 1500, tests=PG, skip=f"{SLOW_PG}|{PG_CLUSTERS}", width=4),
    Part("postgresql-stops", CI, 50, 1500, tests=PG_STOPS),
    Part("postgresql-rare-cases", LONG, 70, 1500, tests=PG_RARE_CASES, sources=POSTGRESQL),
    Part("postgresql-isolation", CI, 40, 900, 'Tests/isolation.py "$BOREALIS"', needs_root=True),
    Part("postgresql-engine-long", LONG, 140, 1500, tests=SLOW_PG_ENGINE, sources=POSTGRESQL),
    Part("postgresql-readers-long", LONG, 200, 1800, tests=SLOW_PG_READERS, sources=POSTGRESQL),
    Part("mysql-units", QUICK, 5, 600, tests=targets("MySQL"), skip=MYSQL_SERVERS, width=1),
    Part("mysql-smoke", QUICK, 25, 900, 'env PATH="$PATH:/opt/mysql-8.4/bin:$PWD/.build-mysql-8.4/bin"',
         tests=MYSQL_SERVERS + "SmokeTests", needs=("mariadb",)),
    Part("mysql-engine", LONG, 150, 1800, with_mysql("8.4"), tests=MYSQL_SERVERS + "MySQL(Behavior|Flush)Tests",
         needs=("mysql",), sources=MYSQL),
    Part("mariadb-engine", CI, 90, 1800, tests=MYSQL_SERVERS + "MariaDB(Behavior|Flush)Tests", needs=("mariadb",)),
    Part("mariadb-conformance", LONG, 130, 1800, tests=MYSQL_SERVERS + "MariaDBConformanceTests", needs=("mariadb",),
         sources=MYSQL),
    Part("mysql-conformance", LONG, 280, 2400, with_mysql("8.4"), tests=MYSQL_SERVERS + "MySQLConformanceTests",
         needs=("mysql",), sources=MYSQL),
    Part("ceph", QUICK, 35, 900, WITH_CEPH, tests=CEPH_QUICK, width=6, needs=("ceph",)),
    Part("ceph-long", LONG, 100, 1500, WITH_CEPH, tests=targets("RADOS"), skip=f"{CEPH_QUICK}|{CEPH_FULL}", width=6,
         needs=("ceph",), sources=CEPH + DISKS),
    Part("ceph-full-pool", LONG, 40, 900, WITH_CEPH, tests=CEPH_FULL, needs=("ceph",), sources=CEPH),

    # The simulator.
    *campaign("pages", "", 1400, 130, VOLUME),
    *campaign("sql", "--workload sql", 480, 130, VOLUME + FILES),
    *campaign("moves", "--moves", 100, 60, VOLUME),
    *campaign("large-commits", "--large-commits", 1000, 20, FILES),
    *campaign("hosts", "--machines", 110, 30, ("Modules/ControlPlane/Leadership/",)),
    *campaign("regions", "--regions", 200, 70, VOLUME + REGIONS),
    *campaign("backup", "--backup", 1000, 200, VOLUME + BACKUP),

    # The real programs, used from outside.
    Part("restore", QUICK, 30, 900,
         'Tests/Time/rounds.py "$BOREALIS" sqlite 2; Tests/Time/rounds.py "$BOREALIS" postgresql 1'),
    Part("restore-long", LONG, 110, 1800,
         'Tests/Time/rounds.py "$BOREALIS" sqlite 15; Tests/Time/rounds.py "$BOREALIS" postgresql 5',
         sources=(*BACKUP, "Modules/Server/CommandLine/Backups/", "Tests/Time/")),
    Part("mysql-use", CI, 110, 1500, f"{with_mysql('8.4')} {MYSQL_USE} mysql {MYSQL_BASICS}",
         needs=("mysql", "mysql-clients")),
    Part("mariadb-use", CI, 90, 1500, f"{MYSQL_USE} mariadb {MYSQL_BASICS} acknowledged migration history serverless",
         needs=("mariadb", "mysql-clients")),
    Part("compare-readers", CI, 50, 900,
         f'{with_mysql("8.4")} Tests/Machines/compare.py "$BOREALIS" sqlite postgresql mysql mariadb',
         needs=("mysql", "mariadb", "mysql-clients")),
    Part("compare-hosts", LONG, 90, 1200,
         'Tests/Machines/compare.py "$BOREALIS" sqlite postgresql mariadb --hosts --rounds 1', alone=True,
         needs=("mariadb", "mysql-clients", "etcd")),
    Part("s3-settings", CI, 30, 900, 'Tests/Destinations/run.py "$BOREALIS" credentials stores'),
    Part("late-mounts", CI, 20, 900, 'unshare --mount Tests/Destinations/run.py "$BOREALIS" backup_disk data_disk',
         needs_root=True),
    Part("backup-commands", CI, 40, 900, 'Tests/Time/commands.py "$BOREALIS"'),
    Part("disaster-sqlite", CI, 20, 900, 'Tests/Time/disaster.py "$BOREALIS" sqlite', needs=("minio",)),
    Part("disaster-postgresql", CI, 60, 1200, 'Tests/Time/disaster.py "$BOREALIS" postgresql', needs=("minio",)),
    Part("backup-destination", LONG, 90, 1200, 'unshare --mount Tests/Time/destination.py "$BOREALIS"',
         needs_root=True, sources=(*BACKUP, "Plugins/BackupSink/Directory/", "Tests/Time/")),
    Part("capacity", QUICK, 35, 900, 'Tests/Capacity/use.py "$BOREALIS" 1; Tests/Capacity/predict.py "$BOREALIS"'),
    Part("idle", CI, 15, 1200, 'Tests/Capacity/idle.py "$BOREALIS" sqlite paused postgresql'),
    Part("capacity-long", LONG, 50, 900, 'Tests/Capacity/use.py "$BOREALIS"',
         sources=("Modules/ControlPlane/Cluster/", "Modules/Protocols/CapacityScaler/", "Plugins/Frontends/Router/")),
    Part("large-transactions", QUICK, 5, 600, 'Tests/Large/kills.py "$BOREALIS" 32 1'),
    Part("large-transactions-long", LONG, 90, 1500,
         'Tests/Large/kills.py "$BOREALIS" 96 4; Tests/Large/memory.py "$BOREALIS" 256', sources=SQLITE),
    Part("hosts", QUICK, 35, 900, 'Tests/Machines/run.py "$BOREALIS" machine_lost', alone=True,
         needs=("etcd",)),
    Part("hosts-long", LONG, 300, 1800, 'Tests/Machines/run.py "$BOREALIS"', alone=True,
         needs=("etcd",),
         sources=(*HOSTS, "Tests/Machines/")),
    Part("check", CI, 90, 1200, 'Tests/Machines/check.py "$BOREALIS"', alone=True, needs=("etcd",)),
    Part("status", LONG, 60, 1200, 'Tests/Machines/status.py "$BOREALIS"', alone=True, needs=("etcd",), sources=HOSTS),
    Part("firewall", LONG, 60, 900, 'Tests/Machines/status.py "$BOREALIS" firewall', alone=True,
         needs=("etcd", "nftables"), needs_root=True,
         sources=("Plugins/Frontends/Router/", "Tests/Machines/status.py")),
    Part("rolled-back-disks", CI, 40, 900, 'Tests/Machines/copies.py "$BOREALIS" rolled_back lost_commits', alone=True),
    Part("access", CI, 60, 900, 'Tests/Machines/access.py "$BOREALIS"', needs=("etcd",), needs_root=True),
    Part("changes", LONG, 60, 1200, 'Tests/Machines/changes.py "$BOREALIS" setup replace grow', alone=True,
         needs=("etcd",), sources=(*HOSTS, "Modules/Server/CommandLine/Machines/")),
    Part("changes-long", LONG, 120, 1800, 'Tests/Machines/changes.py "$BOREALIS" certificates postgresql own_name',
         alone=True, needs=("etcd",), needs_root=True,
         sources=("Modules/Server/CommandLine/Machines/", "Modules/Library/Service/", "Plugins/Transport/",
                  "Plugins/ComputeEngine/PostgreSQL/Server/", "Tests/Machines/changes.py")),
    Part("stale-readers", LONG, 60, 900, 'Tests/Machines/size.py "$BOREALIS" stale', alone=True, needs=("etcd",),
         sources=("Modules/ControlPlane/Cluster/", "Tests/Machines/size.py")),
    Part("large-databases", LONG, 900, 6 * 3600,
         f'{with_mysql("8.4")} Tests/Machines/size.py "$BOREALIS" --gibibytes "${{GIBIBYTES:-0.3}}" '
         "move readers operations mysql_reader", alone=True, needs=("etcd", "mysql", "mysql-clients")),
    Part("regions", QUICK, 40, 900, 'Tests/Machines/regions.py "$BOREALIS" --engine sqlite --rounds 1 --mebibytes 2'),
    Part("regions-long", LONG, 100, 1800, 'Tests/Machines/regions.py "$BOREALIS"', sources=REGIONS),
    Part("regions-of-hosts", LONG, 400, 2400,
         'for engine in sqlite postgresql; do Tests/Machines/regions_of_hosts.py "$BOREALIS" --engine $engine; done',
         alone=True, needs=("etcd",), sources=(*HOSTS, *REGIONS, "Tests/Machines/")),
    Part("definition", CI, 50, 900, 'Tests/Machines/definition.py "$BOREALIS" single regions'),
    Part("definition-hosts", CI, 50, 900, 'Tests/Machines/definition.py "$BOREALIS" hosts', alone=True,
         needs=("etcd",)),
    Part("settings", CI, 50, 900, 'Tests/Machines/settings.py "$BOREALIS" listen plugins',
         needs_root=True),
    Part("settings-long", LONG, 90, 1200, 'Tests/Machines/settings.py "$BOREALIS" listen_mariadb hosts', alone=True,
         needs=("etcd", "mariadb", "mysql-clients"), needs_root=True,
         sources=("Modules/Library/ClusterDirectory/", "Tests/Machines/settings.py")),
    Part("maintenance", LONG, 60, 900, 'Tests/Upgrade/commands.py "$BOREALIS"', alone=True, needs=("etcd",),
         sources=("Modules/Library/Service/Maintenance/", "Modules/Server/CommandLine/Machines/", "Tests/Upgrade/")),
    Part("ceph-proofs", LONG, 200, 1800,
         f"""{WITH_CEPH} sh -ec '"$BOREALIS" bench volume --storage rados:borealis --trial
         Tests/Ceph/proofs.py "$BOREALIS"'""", needs=("ceph",), sources=CEPH),
    Part("benchmarks", LONG, 280, 1800,
         'for kind in volume sqlite postgresql time capacity fleet global encryption; do '
         '"$BOREALIS" bench $kind --trial; done',
         alone=True, needs=("etcd",), sources=("Modules/Testing/Laboratory/",)),
    # The demo announces three failovers, and all of them must take place.
    Part("demo", CI, 30, 900,
         '"$BUILD/ClusterDemo" | tee "$BUILD/demo.txt"; test "$(grep -c "^failover (" "$BUILD/demo.txt")" -ge 3'),
    Part("examples", CI, 130, 900,
         'for one in $(dirname Examples/*/*.swift | uniq | grep -vE "SemanticSearch|CustomCommand|ClusterDemo"); '
         'do echo "== $one"; "$BUILD/$(basename "$one")"; done'),

    # Random sequences of all operations.
    Part("combinations-driver", QUICK, 5, 600, ".build-aws/bin/python3 -m unittest discover -s Tests/Combinations",
         needs=("aws",)),
    combinations("combinations", CI, 180, '--seed "$SEED" --operations 40 --length 10 --shorten 0'),
    combinations("combinations-regressions", LONG, 600, "--regressions"),
    combinations("combinations-service", LONG, 1500, '--seed "$SEED" --setup "service/*/*" --operations 100 --jobs 1'),
    combinations("combinations-long", LONG, 4500, '--seed "$SEED" --operations 3000 --length 40 --jobs 3'),

    # `borealis serve`, with the real AWS clients.
    Part("aws-smoke", QUICK, 35, 900, aws("lifecycle.py", "smoke authentication refusals listing manual"),
         needs=("aws",)),
    Part("aws-postgresql", CI, 170, 1800, aws("lifecycle.py", "postgresql history scaling regions isolation"),
         needs=("aws",)),
    Part("aws-configurations", CI, 90, 1500, aws("configurations.py"), needs=AWS_MYSQL),
    Part("aws-engines", CI, 70, 1500, aws("engines.py"), needs=AWS_MYSQL),
    Part("aws-blue-green", CI, 110, 1800, operations(api_blue_green=""), needs=WITH_PROXY),
    Part("aws-mysql", LONG, 190, 1800, aws("lifecycle.py", "commands mysql storage_limit"), needs=AWS_MYSQL,
         sources=SERVICE),
    Part("aws-recovery", CI, 110, 1800, aws("recovery.py", "times headless lost_disk lost_files"), needs=("aws",)),
    Part("aws-recovery-long", LONG, 100, 1800, aws("recovery.py", "lost_regions lost_mysql lost_with_s3"),
         needs=(*AWS_MYSQL, "minio"), sources=SERVICE),
    Part("aws-ceph", LONG, 120, 1800, f"{WITH_CEPH} {aws('recovery.py', 'in_ceph')}", needs=("aws", "ceph"),
         sources=CEPH),
    Part("aws-crashes", CI, 110, 1800, aws("crashes.py"), needs=("aws",)),
    Part("aws-data", CI, 70, 1500, aws("data_api.py"), needs=AWS_MYSQL),
    Part("aws-metrics", LONG, 90, 1500, aws("metrics.py"), needs=AWS_MYSQL,
         sources=(*MONITORING, "Modules/Server/API/CloudWatch/")),
    Part("service", LONG, 170, 1800, aws("machines.py", "features lost_requests"), alone=True,
         needs=(*AWS_MYSQL, "etcd"), needs_root=True,
         sources=("Modules/Server/Lifecycle/Machines/", "Tests/API/machine_fleet.py")),
    Part("service-long", LONG, 1200, 3600,
         aws("machines.py", "lost_machine maintenance paused rebuilt churn neighbors many many_paused"), alone=True,
         needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("aws-terraform", LONG, 700, 2400, aws("terraform.py"), needs=("aws", "opentofu"),
         sources=("Modules/Server/API/", "Modules/Server/Lifecycle/", "Examples/Terraform/", "Tests/API/terraform.py")),

    # The proxy, patches, upgrades and instance sizes.
    Part("proxy-smoke", QUICK, 15, 900, operations(proxy_answers="sessions clients"), needs=("aws",)),
    Part("proxy-long", LONG, 300, 3600,
         "for n in $(seq 30); do export BOREALIS_PROXY_SEED=$((SEED + n)); "
         + operations(proxy_answers="sessions") + "; done", needs=("aws",)),
    Part("proxy", CI, 90, 1500,
         operations(connection_proxy="drivers failovers supervision tokens allow_list pause many_clients "
                    "revocations session_roles", proxy_answers="failover malformed",
                    api="proxies"), needs=(*WITH_PROXY, "pgjdbc"), needs_root=True),
    Part("engine-versions", CI, 170, 1800,
         operations(engine_versions="patch refused_patch mysql_patch upgrade", blue_green="placement"),
         needs=(*WITH_PROXY, "mariadb")),
    Part("blue-green", CI, 120, 1800, operations(blue_green="switches agreement"), needs=WITH_PROXY),
    Part("engine-versions-long", LONG, 280, 2400,
         operations(engine_versions="killed_upgrade hosts regions", blue_green="interruptions remains passwords",
                    api="engine_versions", connection_proxy="hosts"), alone=True, needs=(*WITH_PROXY, "etcd"),
         sources=("Modules/Library/Service/Engine/", "Modules/Library/Service/BlueGreen/", "Tests/Operations/",
                  "Plugins/ComputeEngine/PostgreSQL/Upgrade/", "Plugins/Frontends/Router/Proxy/")),
    Part("sizes", LONG, 110, 1500, operations(sizes="enforced container"), alone=True, needs=("aws",), needs_root=True,
         sources=("Modules/Base/System/ControlGroup.swift", "Modules/Base/System/ResourceGroup.swift",
                  "Modules/Protocols/ComputeEngine/CacheBudget.swift", "Tests/Operations/sizes.py")),

    # Several writers, Parallel Query and models.
    Part("features", QUICK, 30, 900, tests=targets("Feature"), width=2),
    Part("models", CI, 25, 900, features(models="", parallel_query="postgresql"), needs=("aws", "plpython")),
    Part("killed-writers", CI, 30, 900, features(writers=""), alone=True, needs=("aws", "etcd")),
    Part("parallel-query", LONG, 40, 900, features(parallel_query="machines"), needs=("aws",), needs_root=True,
         sources=("Plugins/ComputeEngine/SQLite/ParallelQuery/", "Modules/Storage/VolumeHost/FilteredReads.swift",
                  "Modules/Storage/StorageNodeHost/FilterJobs.swift", "Tests/Features/parallel_query.py")),
    Part("semantic-search", LONG, 30, 900, 'Examples/SemanticSearch/run.sh "$BUILD/SemanticSearch"', needs=("aws",),
         sources=("Examples/SemanticSearch/", "Plugins/ModelEndpoint/")),
    Part("features-long", LONG, 400, 3600, "env BOREALIS_STATEMENTS=100000 BOREALIS_ROUNDS=600",
         tests=targets("Feature"), width=2),
    Part("feature-targets", LONG, 900, 3600,
         f'export BOREALIS_FULL_SIZE=1; {features(writers="", parallel_query="machines")}; '
         '"$BUILD/SeveralWriters" 5; "$BUILD/ParallelScan" 1024', alone=True, needs=("aws", "etcd"), needs_root=True),

    # Encryption, logins and the audit trail.
    Part("security-units", QUICK, 15, 900, tests=targets("Security"), skip=KEY_SERVICES, width=2),
    Part("encryption", CI, 110, 1500, security(encryption="formats postgresql wrong_keys rotation", audit="requests"),
         needs=("aws", "pgaudit")),
    Part("logins", CI, 70, 1500,
         security(logins="postgresql_tokens postgresql_rotations postgresql_allow_list postgresql_rewinds"),
         needs=("aws",), needs_root=True),
    Part("key-providers", LONG, 15, 900, aws("sites.py", folder="Security").removesuffix(' "$BOREALIS" '),
         tests=KEY_SERVICES, needs=("aws", "key-services"), sources=KEYS),
    Part("encryption-long", LONG, 300, 2400, security(encryption="sqlite mariadb mysql copies services machines"),
         alone=True, needs=(*AWS_MYSQL, "key-services", "etcd"), sources=KEYS),
    Part("encryption-ceph", LONG, 90, 1500, f"{WITH_CEPH} {security(encryption='ceph')}", needs=("aws", "ceph"),
         sources=KEYS),
    Part("logins-long", LONG, 600, 3600,
         f"export BOREALIS_ROTATIONS=20; {security(logins='', audit='postgresql mariadb')}", alone=True,
         needs=(*AWS_MYSQL, "etcd", "pgaudit", "mariadb-audit"), needs_root=True, sources=ACCESS),
    Part("aws-security", LONG, 130, 1800,
         f"{security(api='encryption postgresql mysql')}; unshare --net {security(api='security_groups')}",
         needs=AWS_MYSQL, needs_root=True, sources=(*ACCESS, "Modules/Server/API/", "Modules/Server/Lifecycle/")),

    # Monitoring, with a real browser and a real Prometheus.
    Part("console-smoke", QUICK, 20, 900, aws("console.py", "access user_text", "Monitoring"),
         needs=("aws", "chromium")),
    Part("console", LONG, 130, 1800,
         aws("console.py", "topology sqlite_history postgresql_history mariadb_history service", "Monitoring"),
         needs=("aws", "chromium", "mariadb"), sources=MONITORING),
    Part("prometheus", CI, 50, 1500, aws("prometheus.py", "", "Monitoring"), needs=("aws", "prometheus")),
    Part("insights", LONG, 110, 1800, aws("insights.py", "", "Monitoring"), needs=AWS_MYSQL,
         sources=(*MONITORING, "Modules/Server/API/Insights/")),

    # The manual, and the tests themselves.
    Part("manual", QUICK, 30, 900,
         'Tests/Documentation/messages.py; Tests/Documentation/references.py; '
         'Modules/Server/Debian/manual.py "$BOREALIS" --check; '
         'Tests/Documentation/tutorials.py "$BUILD"'),
    Part("tutorial-mysql", LONG, 60, 1800,
         'PATH="/opt/mysql-8.4/bin:$PATH" Tests/Documentation/tutorials.py "$BUILD" --only mysql',
         needs=("mysql",), needs_root=True, sources=("Documentation/Start/MySQLTutorial.md",)),
    Part("tutorial-aws", LONG, 150, 1800,
         'PATH="$PWD/.build-aws/bin:$PATH" Tests/Documentation/tutorials.py "$BUILD" --only aws',
         needs=AWS_MYSQL, needs_root=True, sources=("Documentation/Start/AWSTutorial.md",)),
    Part("api-reference", LONG, 20, 900, 'Tests/Documentation/docc.sh "$BUILD"', computes=True,
         sources=("Modules/Library/Borealis/", "Modules/Protocols/", "Modules/ControlPlane/")),
    Part("runner", QUICK, 5, 600, "python3 -m unittest discover -s Tests/Runner"),

    # Earlier releases, and the package.
    Part("released-clusters", CI, 45, 900, 'Tests/Released/run.sh "$BOREALIS" clusters-335734a'),
    Part("released-last-clusters", CI, 45, 900,
         aws("run.sh", "clusters-1341bc83", "Released"),
         needs=("aws", "mysql"), needs_root=True),
    Part("released-cli", CI, 35, 900, 'Tests/Released/run.sh "$BOREALIS" cli'),
    Part("released-api", QUICK, 20, 600, 'Tests/Released/api.py "$BUILD"; Tests/Released/commands.py "$BOREALIS"',
         computes=True),
    Part("released-older-clusters", CI, 35, 900, 'Tests/Released/run.sh "$BOREALIS" clusters-52eb01a backups'),
    Part("released-programs", CI, 60, 1200, 'Tests/Released/api_test.py; Tests/Released/programs.py "$BUILD"'),
    Part("package", CI, 70, 1500,
         f'folder=$BUILD/package; {BUILD_PACKAGE}; Tests/Package/first-hour.sh "$folder"/borealis_*.deb',
         needs=("package", "etcd"), needs_root=True),
    Part("chart", CI, 5, 300, ".build-schemas/bin/python3 Tests/Containers/chart.py", needs=("helm",)),
    containers("image", 400, "compose", "mariadb"),
    containers("kubernetes", 1600, "helm", "kubernetes", "minio", "opentofu"),
    Part("released-client", LONG, 600, 3600, "Tests/Released/client.sh build; Tests/Released/client.sh run",
         sources=("Package.swift", "Tests/Released/client/")),
    Part("mixed-releases", LONG, 900, 3600,
         'old=$(Tests/Upgrade/build-release.sh); Tests/Upgrade/mixed.py "$BOREALIS" "$old"', alone=True,
         needs=("etcd",),
         sources=("Modules/Base/Wire/", "Modules/Library/Machines/", "Plugins/Transport/", "Tests/Upgrade/")),

    # These run only in `make test-long` or by name, because they name no sources.
    Part("mysql80-engine", LONG, 150, 1800, with_mysql("8.0"), tests=MYSQL_SERVERS + "MySQL(Behavior|Flush)Tests",
         needs=("mysql80",)),
    Part("mysql-use-long", LONG, 2400, 7200,
         f"for engine in mysql mariadb; do {with_mysql('8.4')} {MYSQL_USE} $engine migration history serverless "
         "full_disk large kills accounts acknowledged --kills 200 --all-statements; done",
         needs=("mysql", "mariadb", "mysql-clients"), needs_root=True),
    Part("mysql-machines", LONG, 600, 3600,
         'for engine in mysql mariadb; do /usr/bin/python3 Tests/Machines/run.py "$BOREALIS" planned servers '
         'machine_lost --engine $engine; /usr/bin/python3 Tests/Machines/regions.py "$BOREALIS" --engine $engine '
         "--rounds 1; done", alone=True, needs=("mysql", "mariadb", "mysql-clients", "etcd")),
    Part("aws-targets", LONG, 900, 3600, aws("targets.py"), alone=True, needs=("aws",)),
    Part("operations-targets", LONG, 900, 3600,
         "export BOREALIS_FULL_SIZE=1; " + operations(
             connection_proxy="failovers pause many_clients throughput", engine_versions="patch upgrade",
             blue_green="switches", sizes="benchmark"), alone=True, needs=WITH_PROXY, needs_root=True),
    Part("monitoring-targets", LONG, 400, 3600, aws("targets.py", "", "Monitoring"), alone=True,
         needs=("aws", "chromium")),
    Part("screenshot", LONG, 45, 900, aws("screenshot.py", '"$BUILD/console.png"', "Monitoring"),
         needs=("aws", "chromium")),
    Part("hosts-all", LONG, 700, 3600, 'Tests/Machines/run.py "$BOREALIS" all', alone=True,
         needs=("etcd",)),
    Part("partitions", LONG, 300, 1800, 'Tests/Machines/run.py "$BOREALIS" partitions', alone=True,
         needs=("etcd", "nftables"),
         needs_root=True),
    Part("copies", LONG, 90, 1800, 'Tests/Machines/copies.py "$BOREALIS" returning slow_link', alone=True,
         needs=("nftables",), needs_root=True),
    Part("fresh-hosts", LONG, 600, 3600,
         f'folder=$BUILD/hosts-package; {BUILD_PACKAGE}; Tests/Package/three-hosts.sh "$folder"/borealis_*.deb',
         needs=("package", "hosts"), needs_root=True),
    Part("maintenance-soak", LONG, 900, 7200,
         'old=$(Tests/Upgrade/build-release.sh); Tests/Soak/soak.py "$BOREALIS" --released "$old"', alone=True,
         needs=("hosts",), needs_root=True),
    Part("mount-stress", LONG, 300, 1800, 'Tests/mount-stress.sh "$BOREALIS"', needs=("stress",)),
]
# fmt: on
PARTS = [replace(part, is_required=part.tier is CI and part.name.startswith(REQUIRED)) for part in PARTS]
