"""The table of all test parts. Tests/README.md explains the tiers.

The numbers of each part are an estimate of its wall time beside other parts on two cores, and its timeout, in seconds.
"""

import os
from functools import partial

from part import EVERYTHING, TOOL, Part, Tier

CORE, PRODUCT, CI, LONG, PLATFORM, SOAK, BENCH = Tier
# The tests with these reasons are skipped on a machine that can run everything else.
EXPECTED_SKIPS = ("this process may forward", "writes missing fixtures")

# The reasons for which a part runs alone.
MEASURES = "it measures time"
INSTALLS = "it installs the package on machines of its own"
FIXED_PORTS = "it listens on fixed ports"
ELECTIONS = "the elections of etcd time out beside the other parts of the test build"

# Swift tests that are too slow for every run.
SLOW_MODELS = (
    r"^WireTests\.FuzzTests/(?!payloads)|^FileSystemTests\.TreeModelTests"
    r"|^VolumeTests\.(RecoveryModelTests|\w+/modelReadingAhead)"
)
# These tests compute for seconds without suspending, which would stall the clusters of their targets' other tests.
COMPUTING = (
    r"^ClusterSeamTests\.((EndpointResolver|Scaler)ConformanceTests|PlantedPluginBugTests"
    r"|PredictiveScalingTests/(?!aRunningCluster))"
    r"|^MachinesTests\.(FormatTests|FormatLevelTests/everyVersion)"
)
COMPUTING_CONTROL = r"^ControlTests\.SettingDeclarationTests/aSealedText|^AWSProtocolTests\.FuzzTests"
PLANTED_BUGS = r"^SimulationTests\.(PlantedBugTests/isFound|MachineTests/plantedBugsAreFound)"
SLOW_SIMULATION = r"^SimulationTests\.(BackupSeedTests|OwnPolicyTests|RegionTests/plantedBugIsFound)"
SIMULATED_SERVICE = r"^LifecycleTests\.ServiceSimulationTests/"
SERVICE_FAULTS = SIMULATED_SERVICE + "(theServiceKeepsItsPromises|plantedBugIsFound)"
NEW_SERVICE_SEEDS = 'env BOREALIS_SERVICE_SEED="$SEED" BOREALIS_SERVICE_SEEDS=100'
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
PG_CLUSTERS = PG + (
    r"(PostgreSQLTests/(Cluster|Up|UpKill|LongFork)|CommitDelay|Cutover|PoolScheduler|Refusal|Replication"
    r"|Standby(Copy|Following|Simulation)?)Tests"
)
MYSQL_USE = 'Tests/EndToEnd/Machines/mysql_engine.py "$BOREALIS"'
READER_CLIENTS = 'Tests/EndToEnd/Replication/reader_clients.py "$BOREALIS"'
MYSQL_BASICS = "clients privileges parameters dump readers kills repeated_ddl xa hidden_ddl"
MYSQL_OUTSIDE = 'Tests/EndToEnd/Replication/mysql_outside.py "$BOREALIS"'
MYSQL_OUTSIDE_LONG = "running errors backtrack backtrack_source copies master_user awake replacement regions"
DIFFERENCES = 'Tests/EndToEnd/Replication/differences.py "$BOREALIS"'
FULL_TEXT = 'Tests/EndToEnd/Replication/full_text.py "$BOREALIS"'
MYSQL_SERVERS = r"^MySQLTests\.ServerTests/"
CALLS_ON_SERVERS = r"^SQLCallTests\.ServerCallTests/"
KEY_SERVICES = r"^SecurityTests\.KeyServiceTests"
S3_SERVER = r"^BackupSinkTests\.S3ServerTests"
CEPH_QUICK = r"^RADOSTests\.RADOS(Volume|MetadataStore)Tests"
CEPH_FULL = r"^RADOSTests\.RADOSFullPoolTests"

AWS_MYSQL = ("aws", "mysql", "mariadb")
ON_A_SERVICE = '--seed "$SEED" --setup "service/*/*" --jobs 1'
WITH_PROXY = ("aws", "postgresql17")
ALL_SERVERS = ("13.23", "14.23", "15.18", "16.14", "17.10", "18.6")
LIBRARY = '"$BUILD/borealis_access.so"'
WITH_CEPH = "Tests/EndToEnd/Ceph/cluster.sh run"
# The package is built without Ceph, so these scripts always use the tool of the test build.
CEPH_TOOL = f'export BOREALIS="$BUILD/borealis"; {WITH_CEPH}'


def targets(*names: str) -> str:
    """Selects all tests of these test targets."""
    return rf"^({'|'.join(names)})Tests\."


def with_mysql(series: str) -> str:
    """A command prefix that makes the Swift tests use this release series of MySQL, or fail."""
    parent = "/opt/borealis-tests" if series.startswith("9.") else "/opt"
    return f'env PATH="{parent}/mysql-{series}/bin:$PWD/.build-mysql-{series}/bin:$PATH" BOREALIS_MYSQL_SERIES={series}'


# Debian's mysqldump is that of MariaDB.
MYSQL_FIRST = 'export PATH="/opt/mysql-8.4/bin:$PWD/.build-mysql-8.4/bin:$PATH"; '
READER_NEEDS = ("mysql", "mariadb", "mysql-clients")
READER_SETTINGS = f'{with_mysql("8.4")} Tests/EndToEnd/Replication/reader_settings.py "$BOREALIS"'
RANDOM_READERS = f'{with_mysql("8.4")} Tests/EndToEnd/Replication/random_readers.py "$BOREALIS" mysql mariadb'


def servers(*versions: str) -> str:
    """The directories with the programs of the servers that install-dependencies.sh provides."""
    # As in install_postgresql, the place depends on the user.
    prefix = "/opt/borealis-tests/postgresql-" if os.geteuid() == 0 else ".build-postgresql-"
    return " ".join(f"{prefix}{version}/bin" for version in versions)


def aws(script: str, scenarios: str = "", folder: str = "API") -> str:
    """The command that runs a script with the pinned AWS CLI and boto3."""
    path = "$PWD/.build-aws/bin:$PATH:$PWD/.build-mysql-8.4/bin"
    parent = "Tests" if folder == "Released" else "Tests/EndToEnd"
    return f'env PATH="{path}" {parent}/{folder}/{script} "$BOREALIS" {scenarios}'


def scripts(folder: str, /, **scenarios: str) -> str:
    """The command that runs scenarios of the scripts in a folder of Tests/EndToEnd."""
    return "; ".join(aws(f"{script}.py", names, folder) for script, names in scenarios.items())


security, operations, features = (partial(scripts, folder) for folder in ("Security", "Operations", "Features"))


def combinations(name: str, tier: Tier, seconds: int, options: str, *needs: str, builds: tuple[str, ...] = ()) -> Part:
    """A run of the combination test on the installed package."""
    command = (
        'Tests/EndToEnd/Package/installed.sh "$PACKAGE" '
        f".build-aws/bin/python3 Tests/EndToEnd/Combinations/run.py /usr/bin/borealis {options}"
    )
    needs = (*WITH_PROXY, "mysql", "mariadb", "etcd", "nftables", "package", "pgaudit", "mariadb-audit", *needs)
    timeout = 1500 + 3 * seconds
    return Part(name, tier, seconds, timeout, command, alone=INSTALLS, needs=needs, needs_root=True, builds=builds)


def containers(name: str, seconds: int, *needs: str) -> Part:
    """A test of the container image, which is built from the package."""
    script = name.replace("-", "_")
    command = f'env PATH="$PWD/.build-aws/bin:$PATH" Tests/EndToEnd/Containers/{script}.py "$PACKAGE"'
    needs = ("aws", "package", "image", *needs)
    timeout = 1500 + 3 * seconds
    return Part(
        name, PLATFORM, seconds, timeout, command, alone=INSTALLS, needs=needs, needs_root=True, reads_manual=True
    )


def upgrade(script: str) -> str:
    """The command that runs a script with the current tool and that of release 0.6.0, which is built on first use."""
    return "old=$(Tests/EndToEnd/Upgrade/build-release.sh); " + aws(script, '"$old"', "Upgrade")


def campaign(name: str, seeds: int, seconds: int, quick: int = 0) -> list[Part]:
    """A simulator campaign on new seeds: `quick` (or a tenth) in every run, `seeds` for a release, more in a soak."""
    quick = quick or seeds // 10
    run = f'"$LAB" sim {name} --threads 1 --seed'
    minutes = int(os.environ.get("SIM_MINUTES") or 5)
    long, soak = f'{run} "$((SEED + {seeds}))" --seeds {seeds}', f'{run} "$((SEED + {2 * seeds}))" --minutes {minutes}'
    return [
        Part(f"sim-{name}", PRODUCT, seconds * quick // seeds, 900, f'{run} "$SEED" --seeds {quick}', computes=True),
        Part(f"sim-{name}-long", LONG, seconds, max(1800, 5 * seconds), long, computes=True),
        # This one ends by the clock, so it must not run at low priority.
        Part(f"sim-{name}-soak", SOAK, 60 * minutes, 1800 + 60 * minutes, soak),
    ]


# Swift has one thread for each CPU. Tests of state machines never suspend, and clients of mounts and of the router
# block, so neither shares a process with tests of clusters. `width` limits the clusters that run at a time, because
# too many look like lost instances to each other.
# fmt: off
PARTS = [
    # Swift tests.
    Part("state-machines", CORE, 110, 900, computes=True, width=1, skip=SLOW_MODELS,
         tests=targets("Core", "Wire", "ReplicationPolicy", "StorageNode", "Volume", "Archive") + f"|{COMPUTING}"),
    Part("simulation", CORE, 60, 1200, tests=targets("Simulation"), skip=f"{PLANTED_BUGS}|{SLOW_SIMULATION}",
         computes=True, width=1),
    Part("simulation-searches", LONG, 140, 1200, tests=SLOW_SIMULATION, computes=True, width=1),
    Part("planted-bugs", LONG, 400, 2400, tests=PLANTED_BUGS, computes=True, width=1),
    Part("sim-coverage", LONG, 600, 3600, "make sim-coverage", computes=True),
    Part("tidy", PRODUCT, 30, 600, tests=targets("Tidy"), computes=True, width=1, reads_repository=True),
    Part("file-system", PRODUCT, 50, 900, tests=targets("FileSystem", "Allocation"), skip=SLOW_MODELS, width=1),
    Part("heap-growth", LONG, 100, 1200, '"$BUILD/BorealisHeapProbe"', reads_repository=True),
    Part("models-long", LONG, 210, 1800, tests=SLOW_MODELS, computes=True, width=1),
    Part("storage-backends", CORE, 30, 900, tests=targets("StorageBackend")),
    Part("volumes", CORE, 90, 900, tests=targets("VolumeHost", "Transport"), width=4),
    Part("laboratory", PRODUCT, 15, 900, tests=targets("Laboratory"), width=1),
    Part("crash", PRODUCT, 60, 900, tests=targets("Crash")),
    Part("crash-long", LONG, 200, 1800, "env BOREALIS_KILLS=200", tests=r"^CrashTests\.CrashTests/killNine"),
    Part("sqlite", CORE, 110, 900, tests=targets("SQLite"), width=4),
    Part("sql-calls", PRODUCT, 10, 600, tests=targets("SQLCall"), skip=CALLS_ON_SERVERS, width=1),
    Part("sql-calls-servers", LONG, 90, 1800, with_mysql("8.4"), tests=CALLS_ON_SERVERS, needs=("mysql", "mariadb")),
    Part("integrations", PRODUCT, 60, 900, tests=targets("GRDB", "Foundation", "Observability", "Shell"), width=4),
    Part("mount", PRODUCT, 70, 900, tests=targets("Mount"), skip=SLOW_MOUNT, builds=("CBorealisMountProbe",)),
    Part("mount-long", LONG, 60, 900, tests=SLOW_MOUNT, builds=("CBorealisMountProbe",)),
    Part("router", PRODUCT, 30, 900, tests=targets("Router"), width=1),
    Part("backup-sinks", CORE, 15, 600, tests=targets("BackupSink"), skip=S3_SERVER, width=1),
    Part("s3", PRODUCT, 15, 600, tests=S3_SERVER, needs=("minio",)),
    Part("clusters", CORE, 90, 1200, tests=targets("Cluster", "ClusterSeam", "Backup"), width=4, skip=COMPUTING,
         reads_manual=True),
    Part("machines", CORE, 50, 1200, tests=targets("Machines"), skip=COMPUTING, width=4),
    Part("postgresql-failover", CORE, 40, 1200, tests=targets("PostgreSQLFailover")),
    Part("control", PRODUCT, 80, 1200, tests=targets("Control"), skip=COMPUTING_CONTROL, width=4, builds=TOOL,
         reads_manual=True),
    Part("control-fuzzing", PRODUCT, 60, 900, tests=COMPUTING_CONTROL, computes=True, width=1),
    Part("aws-units", PRODUCT, 90, 900, tests=targets("AWSProtocol", "API", "Metrics", "Lifecycle"), width=1,
         skip=f"{COMPUTING_CONTROL}|{SIMULATED_SERVICE}", reads_manual=True),
    Part("sim-service", PRODUCT, 110, 2400, tests=SIMULATED_SERVICE + "theService", computes=True),
    Part("sim-service-long", LONG, 1400, 5400, NEW_SERVICE_SEEDS, tests=SERVICE_FAULTS, computes=True),
    Part("sim-service-others", LONG, 2000, 5400, NEW_SERVICE_SEEDS, tests=SIMULATED_SERVICE, skip=SERVICE_FAULTS,
         computes=True),
    Part("etcd", PRODUCT, 15, 600, tests=targets("Etcd"), width=4, alone=ELECTIONS, needs=("etcd",)),
    Part("sql-oracle", PRODUCT, 90, 1800, tests=targets("Oracle"), skip=r"^OracleTests\.OracleTests/mysql",
         needs=("mariadb",)),
    Part("sql-oracle-long", LONG, 600, 3600,
         f'{with_mysql("8.4")} BOREALIS_ORACLE_SEED="$SEED" BOREALIS_ORACLE_PROGRAMS=48', tests=targets("Oracle"),
         needs=("mysql", "mariadb")),
    Part("postgresql-clusters", PRODUCT, 140, 1500, tests=PG_CLUSTERS, skip=SLOW_PG, width=4),
    Part("postgresql-engine", LONG, 180, 1500, tests=PG, skip=f"{SLOW_PG}|{PG_CLUSTERS}", width=4),
    Part("postgresql-stops", LONG, 50, 1500, tests=PG_STOPS),
    Part("postgresql-rare-cases", LONG, 70, 1500, tests=PG_RARE_CASES),
    Part("postgresql-isolation", LONG, 40, 900, 'Tests/EndToEnd/isolation.py "$BOREALIS"', needs_root=True),
    Part("postgresql-suites", LONG, 300, 2400, 'Tests/EndToEnd/Features/postgresql_suites.py "$BOREALIS"',
         starves_etcd=True, needs=("postgresql-suites",)),
    Part("postgresql-engine-long", LONG, 140, 1500, tests=SLOW_PG_ENGINE),
    Part("postgresql-readers-long", LONG, 200, 1800, tests=SLOW_PG_READERS),
    Part("mysql-units", PRODUCT, 5, 600, tests=targets("MySQL"), skip=MYSQL_SERVERS, width=1),
    Part("mysql-smoke", PRODUCT, 25, 900, 'env PATH="$PATH:/opt/mysql-8.4/bin:$PWD/.build-mysql-8.4/bin"',
         tests=MYSQL_SERVERS + "SmokeTests", needs=("mariadb",)),
    Part("mysql-engine", LONG, 150, 1800, with_mysql("8.4"), tests=MYSQL_SERVERS + "MySQL(Behavior|Flush)Tests",
         needs=("mysql",)),
    Part("mysql-quiet-copies", LONG, 60, 1800, with_mysql("8.4"), tests=MYSQL_SERVERS + "QuietCopyTests",
         needs=("mysql", "mariadb")),
    Part("mariadb-engine", LONG, 90, 1800, tests=MYSQL_SERVERS + "MariaDB(Behavior|Flush)Tests", needs=("mariadb",)),
    Part("mariadb-conformance", LONG, 130, 1800, tests=MYSQL_SERVERS + "MariaDBConformanceTests", needs=("mariadb",)),
    Part("mysql-conformance", LONG, 280, 2400, with_mysql("8.4"), tests=MYSQL_SERVERS + "MySQLConformanceTests",
         needs=("mysql",)),
    Part("ceph", PRODUCT, 35, 900, WITH_CEPH, tests=CEPH_QUICK, width=6, needs=("ceph",)),
    Part("ceph-long", LONG, 100, 1500, WITH_CEPH, tests=targets("RADOS"), skip=f"{CEPH_QUICK}|{CEPH_FULL}", width=6,
         starves_etcd=True, needs=("ceph",)),
    Part("ceph-full-pool", LONG, 40, 900, WITH_CEPH, tests=CEPH_FULL, needs=("ceph",)),

    # The simulator.
    *campaign("world", 500, 130),
    *campaign("pages", 700, 65),
    *campaign("sql", 240, 65),
    *campaign("moves", 100, 60),
    *campaign("large-commits", 1000, 20),
    *campaign("hosts", 110, 30),
    *campaign("regions", 200, 70),
    *campaign("backup", 1000, 200, quick=50),
    *campaign("backup-damage", 20000, 800, quick=150),
    *campaign("scrubs", 300, 150, quick=4),
    *campaign("losses", 200, 150, quick=5),
    *campaign("damaged-pages", 300, 150, quick=4),

    # Damage that is followed by a second fault.
    Part("damaged-pages", PRODUCT, 15, 600, 'Tests/EndToEnd/Damage/pages.py "$BOREALIS" --scenario query'),
    Part("damaged-pages-long", LONG, 70, 1200,
         'Tests/EndToEnd/Damage/pages.py "$BOREALIS" --scenario rebuild --scenario no-backup'),
    Part("damaged-memory", LONG, 20, 600, 'Tests/EndToEnd/Damage/memory.py "$BOREALIS"'),
    Part("local-cache", LONG, 100, 1200, aws("local_cache.py", "postgresql encrypted full_disk quota", "Damage"),
         needs=("aws", "btrfs"), needs_root=True),
    Part("local-cache-others", LONG, 80, 1200, aws("local_cache.py", "mysql setting service", "Damage"),
         needs=("aws", "mysql"), needs_root=True),
    Part("scrub", LONG, 130, 1200,
         'Tests/EndToEnd/Damage/scrub.py "$BOREALIS" requested restarted stopped unrepaired replaced journals'),
    Part("lost-copies", LONG, 240, 1800,
         'Tests/EndToEnd/Damage/lost_copies.py "$BOREALIS" zone-and-one after-outage spares two-full-copies hosts',
         needs=("etcd",)),
    Part("lost-copies-regions", LONG, 120, 900, 'Tests/EndToEnd/Damage/lost_copies.py "$BOREALIS" regions'),
    Part("lost-copies-service", LONG, 300, 2400, aws("service_losses.py", folder="Damage"),
         needs=("aws", "etcd"), needs_root=True),
    Part("salvage", PRODUCT, 10, 600, 'Tests/EndToEnd/Damage/salvage.py "$BOREALIS" newer-backup clone'),
    Part("salvage-long", LONG, 300, 2400,
         'Tests/EndToEnd/Damage/salvage.py "$BOREALIS" single-copy zone-was-down refusals separate-copies '
         'interruptions machines; '
         'Tests/EndToEnd/Damage/salvage.py "$BOREALIS" --engine postgresql single-copy zone-was-down clone',
         needs=("etcd",), needs_root=True),
    Part("signals", LONG, 240, 2400, 'Tests/EndToEnd/Damage/signals.py "$BOREALIS" --seed "$SEED"'),
    Part("guarantees", LONG, 240, 1800, 'Tests/EndToEnd/Damage/guarantees.py "$BOREALIS"'),
    Part("damaged-backups", LONG, 260, 1800,
         scripts("Damage", backups="") + "; "
         + scripts("Damage", backups="stopped_in_service vanished_in_service period_in_service final_snapshot"),
         needs=("aws",)),
    Part("damaged-backtracks", LONG, 90, 1200, scripts("Damage", backtrack="interrupted unreachable recovered"),
         needs=("aws",)),
    Part("backup-costs", LONG, 60, 1200, 'Tests/EndToEnd/Damage/costs.py "$BOREALIS"'),

    # The real programs, used from outside.
    Part("restore", PRODUCT, 30, 900,
         'Tests/EndToEnd/Time/rounds.py "$BOREALIS" sqlite 2; Tests/EndToEnd/Time/rounds.py "$BOREALIS" postgresql 1'),
    Part("restore-long", LONG, 110, 1800,
         'Tests/EndToEnd/Time/rounds.py "$BOREALIS" sqlite 15; Tests/EndToEnd/Time/rounds.py "$BOREALIS" postgresql 5'),
    Part("mysql-use", LONG, 110, 1500, f"{with_mysql('8.4')} {MYSQL_USE} mysql parallel_ddl {MYSQL_BASICS}",
         needs=("mysql", "mysql-clients")),
    Part("mariadb-outside", PRODUCT, 35, 900, f"{MYSQL_OUTSIDE} mariadb stopped own_statements",
         needs=("mariadb", "mysql-clients")),
    Part("mariadb-outside-long", LONG, 240, 2400,
         f"{MYSQL_OUTSIDE} mariadb {MYSQL_OUTSIDE_LONG}", needs=("mariadb", "mysql-clients")),
    Part("mysql-outside", LONG, 360, 3000,
         f"{with_mysql('8.4')} {MYSQL_OUTSIDE} mysql stopped own_statements {MYSQL_OUTSIDE_LONG}",
         needs=("mysql", "mysql-clients")),
    *(Part(f"{engine}-outside-guide", LONG, 150, 1800, aws("mysql_guide.py", engine, "Replication"), needs=AWS_MYSQL,
           needs_root=True, reads_manual=True) for engine in ("mysql", "mariadb")),
    Part("reader-clients", PRODUCT, 20, 900, f"{READER_CLIENTS} mariadb binary_log connections locks --conflicts row",
         needs=("mariadb", "mysql-clients")),
    Part("reader-clients-long", LONG, 360, 2400,
         f"{READER_CLIENTS} mariadb locks own_instruments replica own_limit; "
         f"{with_mysql('8.4')} {READER_CLIENTS} mysql "
         "locks own_instruments account_statement binary_log replica connections own_limit",
         needs=("mysql", "mariadb", "mysql-clients")),
    Part("mariadb-use", LONG, 90, 1500, f"{MYSQL_USE} mariadb {MYSQL_BASICS} acknowledged migration history serverless",
         needs=("mariadb", "mysql-clients")),
    Part("reader-variables", PRODUCT, 25, 900,
         "; ".join(f"{READER_SETTINGS} {engine} classification generated_columns" for engine in ("mysql", "mariadb")),
         needs=READER_NEEDS),
    Part("reader-settings", LONG, 350, 2400, f"{READER_SETTINGS} mysql; {READER_SETTINGS} mariadb", needs=READER_NEEDS),
    Part("reader-settings-8.0", LONG, 200, 2400, READER_SETTINGS.replace("8.4", "8.0") + " mysql",
         needs=("mysql80", "mysql-clients")),
    Part("random-readers", LONG, 240, 2400, f"{RANDOM_READERS} --seed 1", needs=READER_NEEDS),
    Part("random-readers-soak", SOAK, 1800, 5400, f'{RANDOM_READERS} --seed "$SEED" --minutes 30', needs=READER_NEEDS),
    Part("compare-readers", LONG, 50, 900,
         f'{with_mysql("8.4")} Tests/EndToEnd/Machines/compare.py "$BOREALIS" sqlite postgresql mysql mariadb',
         needs=("mysql", "mariadb", "mysql-clients")),
    Part("reader-repair", PRODUCT, 20, 900, f"{DIFFERENCES} mariadb default", needs=("mariadb", "mysql-clients")),
    *(Part(f"differences-{engine}", LONG, 300, 3000,
           f"{with_mysql('8.4')} {DIFFERENCES} {engine} "
           "default causes coverage false_alarms parameters locks large",
           needs=(engine, "mysql-clients")) for engine in ("mysql", "mariadb")),
    Part("full-text", PRODUCT, 15, 600, f"{FULL_TEXT} mariadb crash", needs=("mariadb", "mysql-clients")),
    *(Part(f"full-text-{name}", LONG, 200, 2400,
           f"{with_mysql(series)} {FULL_TEXT} {engine} operations open_transaction phrases",
           needs=(name, "mysql-clients"))
      for name, engine, series in (("mariadb", "mariadb", "8.4"), ("mysql", "mysql", "8.4"),
                                   ("mysql80", "mysql", "8.0"), ("mysql9", "mysql", "9.6"))),
    Part("shared-endpoints", LONG, 200, 2400,
         "; ".join(aws("shared_endpoints.py", names, "Replication")
                   for names in ("listening one_machine several_machines", "on_hosts")),
         needs=(*AWS_MYSQL, "mariadb", "etcd"), needs_root=True),
    Part("differences-cost", LONG, 400, 3000, f"{DIFFERENCES} mariadb serverless cost hosts regions", alone=MEASURES,
         needs=("mariadb", "mysql-clients", "etcd")),
    Part("compare-service", LONG, 150, 1800, aws("service_readers.py", folder="Replication"),
         needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("compare-hosts", LONG, 90, 1200,
         'Tests/EndToEnd/Machines/compare.py "$BOREALIS" sqlite postgresql mariadb --hosts --rounds 1',
         needs=("mariadb", "mysql-clients", "etcd")),
    Part("s3-settings", LONG, 30, 900, 'Tests/EndToEnd/Destinations/run.py "$BOREALIS" credentials stores'),
    Part("late-mounts", LONG, 20, 900,
         'unshare --mount Tests/EndToEnd/Destinations/run.py "$BOREALIS" backup_disk data_disk', needs_root=True),
    Part("identity", PRODUCT, 15, 900, 'Tests/EndToEnd/Time/identity.py "$BOREALIS" linked_zones older_state'),
    Part("identity-long", LONG, 120, 1200,
         'Tests/EndToEnd/Time/identity.py "$BOREALIS" outside_backup encrypted_server moved_by_copying service '
         "restore_of_older_state replaced replaced_elsewhere salvaged"),
    Part("backup-commands", LONG, 40, 900, 'Tests/EndToEnd/Time/commands.py "$BOREALIS"'),
    Part("export", LONG, 90, 1200, scripts("Time", export="sqlite postgresql", one_table="postgresql"),
         needs=("aws",)),
    Part("export-mysql", LONG, 150, 1800,
         'export PATH="/opt/mysql-8.4/bin:$PATH"; '
         + scripts("Time", export="mariadb mysql", one_table="mariadb mysql"), needs=AWS_MYSQL),
    Part("export-service", LONG, 120, 1800, scripts("Time", export_service=""), needs=("aws", "etcd"), needs_root=True),
    Part("disaster-sqlite", LONG, 20, 900, 'Tests/EndToEnd/Time/disaster.py "$BOREALIS" sqlite', needs=("minio",)),
    Part("disaster-postgresql", LONG, 60, 1200, 'Tests/EndToEnd/Time/disaster.py "$BOREALIS" postgresql',
         needs=("minio",)),
    Part("backup-destination", LONG, 90, 1200, 'unshare --mount Tests/EndToEnd/Time/destination.py "$BOREALIS"',
         needs_root=True),
    Part("backup-space", LONG, 90, 1200, 'Tests/EndToEnd/Time/space.py "$BOREALIS"', needs=("btrfs",), needs_root=True),
    Part("capacity", PRODUCT, 35, 900,
         'Tests/EndToEnd/Capacity/use.py "$BOREALIS" 1; Tests/EndToEnd/Capacity/predict.py "$BOREALIS"'),
    Part("idle", LONG, 15, 1200, 'Tests/EndToEnd/Capacity/idle.py "$BOREALIS" sqlite paused postgresql'),
    Part("capacity-long", LONG, 50, 900, 'Tests/EndToEnd/Capacity/use.py "$BOREALIS"'),
    Part("large-transactions", PRODUCT, 5, 600, 'Tests/EndToEnd/Large/kills.py "$BOREALIS" 32 1'),
    Part("large-transactions-long", LONG, 90, 1500,
         'Tests/EndToEnd/Large/kills.py "$BOREALIS" 96 4; Tests/EndToEnd/Large/memory.py "$BOREALIS" 256'),
    Part("hosts", PRODUCT, 35, 900, 'Tests/EndToEnd/Machines/run.py "$BOREALIS" machine_lost', alone=ELECTIONS,
         needs=("etcd",)),
    Part("check", LONG, 90, 1200, 'Tests/EndToEnd/Machines/check.py "$BOREALIS"', needs=("etcd",)),
    Part("status", LONG, 60, 1200, 'Tests/EndToEnd/Machines/status.py "$BOREALIS"', needs=("etcd",)),
    Part("firewall", LONG, 60, 900, 'Tests/EndToEnd/Machines/status.py "$BOREALIS" firewall',
         needs=("etcd", "nftables"), needs_root=True),
    Part("rolled-back-disks", LONG, 60, 900,
         'Tests/EndToEnd/Machines/copies.py "$BOREALIS" rolled_back all_rolled_back lost_commits', needs=("etcd",)),
    Part("access", LONG, 60, 900, 'Tests/EndToEnd/Machines/access.py "$BOREALIS"', needs=("etcd",), needs_root=True),
    Part("changes", LONG, 60, 1200, 'Tests/EndToEnd/Machines/changes.py "$BOREALIS" setup replace grow',
         needs=("etcd",)),
    Part("changes-long", LONG, 120, 1800,
         'Tests/EndToEnd/Machines/changes.py "$BOREALIS" certificates postgresql own_name',
         needs=("etcd",), needs_root=True),
    Part("stale-readers", LONG, 60, 900, 'Tests/EndToEnd/Machines/size.py "$BOREALIS" stale', needs=("etcd",)),
    Part("large-databases", LONG, 900, 6 * 3600,
         f'{with_mysql("8.4")} Tests/EndToEnd/Machines/size.py "$BOREALIS" --gibibytes "${{GIBIBYTES:-0.3}}" '
         "move readers operations mysql_reader", alone=MEASURES, needs=("etcd", "mysql", "mysql-clients")),
    Part("regions", PRODUCT, 40, 900,
         'Tests/EndToEnd/Machines/regions.py "$BOREALIS" --engine sqlite --rounds 1 --mebibytes 2'),
    Part("regions-long", LONG, 100, 1800, 'Tests/EndToEnd/Machines/regions.py "$BOREALIS"'),
    Part("returning-primary", LONG, 120, 1800, 'Tests/EndToEnd/Machines/returning_primary.py "$BOREALIS"'),
    Part("regions-of-hosts", LONG, 400, 2400,
         'for engine in sqlite postgresql; '
         'do Tests/EndToEnd/Machines/regions_of_hosts.py "$BOREALIS" --engine $engine; done',
         alone=ELECTIONS, needs=("etcd",)),
    Part("definition", LONG, 50, 900, 'Tests/EndToEnd/Machines/definition.py "$BOREALIS" single regions'),
    Part("definition-hosts", LONG, 50, 900, 'Tests/EndToEnd/Machines/definition.py "$BOREALIS" hosts', needs=("etcd",)),
    Part("settings", LONG, 50, 900, 'Tests/EndToEnd/Machines/settings.py "$BOREALIS" listen plugins',
         needs_root=True, builds=("CustomCommand",)),
    Part("settings-long", LONG, 90, 1200, 'Tests/EndToEnd/Machines/settings.py "$BOREALIS" listen_mariadb hosts',
         needs=("etcd", "mariadb", "mysql-clients"), needs_root=True),
    Part("etcd-unit", LONG, 10, 600, "Tests/EndToEnd/Machines/etcd_unit.py", needs=("etcd",)),
    Part("maintenance", LONG, 60, 900, 'Tests/EndToEnd/Upgrade/commands.py "$BOREALIS"', needs=("etcd",)),
    Part("ceph-proofs", LONG, 200, 1800, f'{CEPH_TOOL} Tests/EndToEnd/Ceph/proofs.py "$BOREALIS"', needs=("ceph",)),
    Part("benchmarks", PLATFORM, 200, 1800, 'for kind in volume sqlite postgresql; do "$LAB" bench $kind --trial; done',
         alone=MEASURES, builds=TOOL),
    Part("benchmarks-disks-zones", PLATFORM, 180, 1200,
         '"$LAB" bench postgresql --only disks,majority-disks-limited,zones --trial', alone=MEASURES,
         needs_root=True, builds=TOOL),
    Part("benchmarks-large", PLATFORM, 150, 1200,
         '"$LAB" bench postgresql --only large,tmpfs --trial; "$LAB" bench mysql --only large --trial',
         alone=MEASURES, needs=("mysql", "sysbench"), needs_root=True, builds=TOOL),
    # The demo announces three failovers, and all of them must take place.
    Part("demo", CI, 30, 900,
         '"$BUILD/ClusterDemo" | tee "$BUILD/demo.txt"; test "$(grep -c "^failover (" "$BUILD/demo.txt")" -ge 3'),
    Part("examples", LONG, 130, 900,
         'for one in $(dirname Examples/*/*.swift | uniq | grep -vE "SemanticSearch|CustomCommand|ClusterDemo"); '
         'do echo "== $one"; "$BUILD/$(basename "$one")"; done', builds=(EVERYTHING,)),

    # Random sequences of all operations.
    Part("combinations-driver", PRODUCT, 5, 600,
         ".build-aws/bin/python3 -m unittest discover -s Tests/EndToEnd/Combinations",
         needs=("aws",), builds=TOOL, reads_manual=True),
    combinations("combinations", CI, 140, '--seed "$SEED" --operations 30 --length 10 --shorten 0'),
    combinations("combinations-regressions", LONG, 600, "--regressions"),
    combinations("combinations-service", LONG, 300, f"{ON_A_SERVICE} --operations 20"),
    combinations("combinations-supported", SOAK, 3600, "--supported", "ceph", "ceph-manager",
                 builds=("CustomCommand",)),
    combinations("combinations-service-long", SOAK, 1500, f"{ON_A_SERVICE} --operations 100"),
    combinations("combinations-long", SOAK, 4500, '--seed "$SEED" --operations 3000 --length 40 --jobs 3'),

    # `borealis serve`, with the real AWS clients.
    Part("aws-smoke", PRODUCT, 35, 900, aws("lifecycle.py", "smoke authentication refusals listing manual"),
         needs=("aws",), reads_manual=True),
    Part("aws-postgresql", LONG, 170, 1800, aws("lifecycle.py", "postgresql history scaling regions isolation"),
         needs=("aws",)),
    Part("aws-configurations", LONG, 90, 1500, aws("configurations.py"), needs=AWS_MYSQL),
    Part("aws-collation", LONG, 200, 2400, aws("collation_version.py"), needs=("aws",), needs_root=True),
    Part("aws-engines", LONG, 70, 1500, aws("engines.py"), needs=AWS_MYSQL),
    Part("aws-master-user", LONG, 200, 1800, operations(master_user=""),
         needs=(*WITH_PROXY, "postgresql-versions", "pgaudit", "extensions")),
    Part("aws-master-data", PRODUCT, 20, 900, operations(master_data="version_15"),
         needs=("aws", "postgresql-versions")),
    Part("aws-master-data-long", LONG, 200, 3600,
         operations(master_data="version_13 version_14 version_16 version_17 version_18 extensions raster_drivers"),
         needs=("aws", "postgresql-versions", "postgis")),
    Part("aws-master-data-0.5", LONG, 30, 900, operations(master_data_release=""), needs=("aws",), needs_root=True),
    Part("aws-blue-green", LONG, 140, 1800, operations(api_blue_green=""), needs=(*WITH_PROXY, "extensions")),
    Part("aws-mysql", LONG, 190, 1800, aws("lifecycle.py", "commands mysql storage_limit"), needs=AWS_MYSQL),
    Part("aws-recovery", LONG, 130, 1800, aws("recovery.py", "times times_under_load headless lost_disk lost_files"),
         needs=("aws",)),
    Part("aws-recovery-long", LONG, 150, 1800,
         aws("recovery.py", "lost_regions lone_primary lost_mysql lost_with_s3"), needs=(*AWS_MYSQL, "minio")),
    Part("aws-ceph", LONG, 120, 1800, f"{CEPH_TOOL} {aws('recovery.py', 'in_ceph')}", needs=("aws", "ceph")),
    Part("aws-crashes", LONG, 110, 1800, aws("crashes.py"), needs=("aws",)),
    Part("aws-data", LONG, 70, 1500, aws("data_api.py"), needs=AWS_MYSQL),
    Part("aws-metrics", LONG, 90, 1500, aws("metrics.py"), needs=AWS_MYSQL),
    Part("service", LONG, 170, 1800, aws("machines.py", "features lost_requests"),
         needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("service-faults", LONG, 240, 1800, aws("partial_faults.py"), needs=("aws", "etcd"), needs_root=True),
    Part("service-clocks", LONG, 200, 1800, aws("clocks.py"), needs=("aws", "etcd"), needs_root=True),
    Part("service-reports", LONG, 400, 2400, aws("service_reports.py"),
         needs=(*AWS_MYSQL, "etcd", "chromium", "postgresql17"), needs_root=True),
    Part("service-operations", LONG, 330, 1800, aws("service_operations.py"), needs=("aws", "etcd"), needs_root=True),
    Part("service-differences", LONG, 400, 1800, aws("service_differences.py"), needs=("aws", "etcd"), needs_root=True),
    Part("service-regions", LONG, 700, 3600, aws("service_regions.py"), needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("write-forwarding", LONG, 240, 1800, aws("write_forwarding.py"), needs=("aws", "etcd"), needs_root=True),
    Part("renewals", LONG, 90, 1200, aws("renewals.py"), needs=("aws",)),
    Part("service-changes", LONG, 330, 1800, aws("service_changes.py"), needs=("aws", "etcd", "extensions"),
         needs_root=True),
    Part("service-identity", LONG, 600, 2400, aws("service_identity.py"), needs=("aws", "etcd"), needs_root=True),
    Part("service-upkeep", LONG, 300, 2400, aws("service_upkeep.py"), needs=("aws", "etcd"), needs_root=True),
    Part("branches", LONG, 400, 2400, aws("branches.py"), needs=(*AWS_MYSQL, "etcd", "extensions"), needs_root=True),
    Part("branch-secrets", LONG, 400, 2400, aws("branch_secrets.py"), needs=(*AWS_MYSQL, "extensions"),
         needs_root=True),
    Part("branch-targets", LONG, 150, 7200, aws("branch_targets.py"), alone=MEASURES, needs=("aws", "etcd"),
         needs_root=True),
    Part("branch-guide", LONG, 90, 1200, aws("masking.py", folder="Security"), needs=("aws",), needs_root=True,
         reads_repository=True),
    Part("service-imports", LONG, 400, 2400, aws("imports.py"), needs=(*AWS_MYSQL, "etcd", "minio"), needs_root=True),
    Part("service-plugins", LONG, 150, 1200, aws("service_plugins.py").replace("$BOREALIS", "$BUILD/CustomCommand"),
         needs=("aws", "etcd"), needs_root=True, builds=("CustomCommand",)),
    Part("vanished-clients", LONG, 120, 1800, aws("vanished_clients.py"),
         needs=(*AWS_MYSQL, "etcd", "nftables"), needs_root=True),
    Part("service-long", LONG, 1200, 3600,
         aws("machines.py", "lost_machine maintenance paused rebuilt single_faults neighbors"),
         needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("aws-terraform", LONG, 700, 2400, aws("terraform.py"), needs=("aws", "opentofu")),

    # The proxy, patches, upgrades and instance sizes.
    Part("proxy-smoke", PRODUCT, 25, 900, operations(proxy_sessions="sessions", proxy_answers="clients"),
         needs=("aws",)),
    *(Part(name, tier, seconds, 3600,
           f'export BOREALIS_PROXY_SEED="$SEED" BOREALIS_PROXY_STEPS={steps}; {operations(proxy_sessions="failovers")}',
         needs=("aws",))
      for name, tier, seconds, steps in (("proxy-sessions", LONG, 100, 50_000),
                                         ("proxy-sessions-soak", SOAK, 600, 500_000))),
    Part("proxy-servers", LONG, 150, 1800,
         f'export BOREALIS_PROXY_STEPS=20000; {operations(proxy_sessions="without_library")}; '
         "for version in 16.14 17.10; do export BOREALIS_PROXY_POSTGRESQL=$version; "
         + operations(proxy_sessions="failovers") + "; done", needs=WITH_PROXY),
    Part("proxy-endpoints", LONG, 60, 1500, operations(proxy_sessions="endpoints"), needs=("aws",)),
    Part("proxy-long", SOAK, 500, 3600,
         "for n in $(seq 30); do export BOREALIS_PROXY_SEED=$((SEED + n)); "
         + operations(proxy_sessions="sessions") + "; done", needs=("aws",)),
    Part("proxy", LONG, 80, 1500,
         operations(connection_proxy="drivers failovers supervision tokens allow_list pause many_clients "
                    "revocations session_roles", api="proxies"), needs=(*WITH_PROXY, "pgjdbc"), needs_root=True),
    Part("proxy-answers", LONG, 130, 1800,
         operations(proxy_answers="", proxy_cancels="waiting process_ids notifications"), needs=("aws",)),
    Part("proxy-machines", LONG, 90, 1800, operations(proxy_cancels="hosts machines"),
         needs=("aws", "etcd"), needs_root=True),
    Part("proxy-suites", LONG, 500, 3600, operations(proxy_suites=""), needs=("aws", "driver-suites")),
    Part("session-reports", PRODUCT, 5, 900,
         'Tests/EndToEnd/Operations/session_reports.py "$BUILD/borealis_access.so"'),
    Part("library-layout", CI, 3, 900, f"Tests/EndToEnd/Operations/library_layout.py {servers(*ALL_SERVERS)}",
         needs=("postgresql-versions",)),
    Part("library-hooks", CI, 12, 900,
         f"Tests/EndToEnd/Operations/library_hooks.py {LIBRARY} {servers('14.23', '17.10')}",
         needs=("postgresql-versions",)),
    Part("library-words", PRODUCT, 1, 900,
         'for sign in signed unsigned; do cc -f$sign-char -o "$BUILD/library-words" '
         'Tests/EndToEnd/Operations/library_words.c; "$BUILD/library-words"; done'),
    Part("library-versions", LONG, 110, 1800,
         f"Tests/EndToEnd/Operations/library_layout.py --mutate {servers(*ALL_SERVERS)}; "
         f"Tests/EndToEnd/Operations/library_hooks.py {LIBRARY} {servers(*ALL_SERVERS)}; "
         f"Tests/EndToEnd/Operations/session_reports.py {LIBRARY} {servers(*ALL_SERVERS[2:])}",
         needs=("postgresql-versions",)),
    Part("library-extensions", LONG, 90, 1800, operations(library_extensions=""), alone=FIXED_PORTS,
         needs=("aws", "postgresql-extensions")),
    Part("engine-versions", LONG, 170, 1800,
         operations(engine_versions="patch refused_patch mysql_patch upgrade", blue_green="placement"),
         needs=(*WITH_PROXY, "mariadb")),
    Part("minor-versions", LONG, 150, 1800, operations(minor_versions=""),
         needs=("aws", "etcd", "postgresql-versions", "postgresql-extensions"), needs_root=True),
    Part("quiet-copies", LONG, 200, 1800, scripts("Time", quiet_copies=""), needs=(*AWS_MYSQL, "extensions")),
    Part("blue-green", LONG, 120, 1800, operations(blue_green="switches agreement"), needs=WITH_PROXY),
    Part("engine-versions-long", LONG, 280, 2400,
         operations(engine_versions="killed_upgrade hosts regions", blue_green="interruptions remains passwords",
                    api="engine_versions", connection_proxy="hosts"), needs=(*WITH_PROXY, "etcd")),
    Part("sizes", LONG, 110, 1500, operations(sizes="enforced container"), alone=MEASURES,
         needs=("aws",), needs_root=True),

    # PostgreSQL's replication with outside servers.
    Part("postgresql-outside", PRODUCT, 35, 900,
         scripts("Replication", postgresql_rewinds="backtrack", postgresql_pages="torn_page"), needs=("aws",)),
    Part("postgresql-pages", LONG, 40, 900, scripts("Replication", postgresql_pages="other_clients data_checksums"),
         needs=("aws",), needs_root=True),
    Part("replication-notices", LONG, 30, 900, scripts("Replication", notices=""), needs=("aws",)),
    Part("postgresql-outside-long", LONG, 220, 2400, scripts("Replication", postgresql_outside="", postgresql_api=""),
         needs=("aws",)),
    Part("postgresql-guide", LONG, 180, 2400,
         scripts("Replication", postgresql_guide="") + f'; PATH="$(realpath {servers("17.10")}):$PATH"; '
         + f'export BOREALIS_SOURCE_PROGRAMS="$(realpath {servers("16.14")})"; '
         + scripts("Replication", postgresql_guide="replication"),
         needs=WITH_PROXY, reads_manual=True),
    Part("cutover", LONG, 150, 2400,
         f'export BOREALIS_VERSIONS="$(realpath {servers(*ALL_SERVERS)})"; '
         + scripts("Replication", postgresql_cutover=""), needs=("aws", "postgresql-versions", "extensions"),
         reads_manual=True),
    Part("cutover-machines", LONG, 150, 2400, scripts("Replication", cutover_machines=""), needs=("aws", "etcd"),
         needs_root=True, reads_manual=True),
    Part("standby", PRODUCT, 40, 900, scripts("Replication", standby="follow_and_promote"), needs=("aws",)),
    Part("standby-long", LONG, 240, 2400,
         scripts("Replication", standby="refusals changing_source failovers partners interrupted_copy "
                 "client_certificates full_disk imports"), needs=("aws",), needs_root=True),
    Part("standby-history", LONG, 300, 2400, scripts("Replication", standby_history=""), needs=("aws",),
         needs_root=True),
    Part("standby-differences", LONG, 200, 2400, scripts("Replication", standby_differences=""), needs=("aws",)),
    Part("standby-machines", LONG, 150, 2400, scripts("Replication", standby_differences="machines"),
         needs=("aws", "etcd"), needs_root=True),
    Part("standby-copies", LONG, 300, 2400, scripts("Replication", standby_copies=""), needs=("aws",)),
    Part("standby-versions", LONG, 800, 3600,
         f'for server in {servers("13.23", "14.23", "16.14", "17.10", "18.6")}; do (PATH="$(realpath $server):$PATH"; '
         + scripts("Replication", standby="follow_and_promote") + " && "
         + scripts("Replication", standby_history="rolled_back lost_at_start") + " && "
         + scripts("Replication", standby_copies="names minimal_wal") + ") || exit; done; "
         + scripts("Replication", standby="other_builds after_promotion"),
         needs=("aws", "postgresql-versions", "postgresql17")),
    Part("standby-patroni", LONG, 120, 2400, scripts("Replication", standby_patroni=""),
         needs=("aws", "etcd", "patroni"), needs_root=True),
    Part("round-trip", LONG, 150, 2400, scripts("Replication", round_trip=""), needs=("aws", "etcd"),
         needs_root=True, reads_manual=True),
    Part("postgresql-rewinds", LONG, 330, 3000,
         scripts("Replication", postgresql_rewinds="undo keeps_data interrupted copies regions versions major_upgrade "
                 "idle_slot blue_green"), needs=(*WITH_PROXY, "postgresql-versions")),
    Part("postgresql-outside-0.5", LONG, 50, 1500, scripts("Replication", postgresql_releases=""), needs=("aws",),
         needs_root=True),

    # SQL through Borealis, compared with the engine's own client.
    Part("same-sql", PRODUCT, 30, 900, aws("same_sql.py", "postgresql --short", "Features")),
    Part("same-sql-long", LONG, 500, 3000,
         MYSQL_FIRST + aws("same_sql.py", 'postgresql mysql mariadb --rounds 6 --seed "$SEED"', "Features"),
         needs=("mysql", "mariadb")),
    *(Part(f"same-sql-{site}", LONG, 300, 2400,
           MYSQL_FIRST + aws("same_sql.py", f'postgresql mysql --site {site} --rounds 3 --seed "$SEED"', "Features"),
           needs=(*AWS_MYSQL, "etcd"), needs_root=True) for site in ("hosts", "service")),

    # Several writers, Parallel Query and models.
    Part("features", PRODUCT, 30, 900, tests=targets("Feature"), width=2),
    Part("models", LONG, 25, 900, features(models="", parallel_query="postgresql"), needs=("aws", "plpython")),
    Part("killed-writers", LONG, 30, 900, features(writers=""), needs=("aws", "etcd")),
    Part("parallel-query", LONG, 40, 900, features(parallel_query="machines"), needs=("aws",), needs_root=True),
    Part("semantic-search", LONG, 30, 900, 'Examples/SemanticSearch/run.sh "$BUILD/SemanticSearch"', needs=("aws",)),
    Part("features-long", SOAK, 400, 3600, "env BOREALIS_STATEMENTS=100000 BOREALIS_ROUNDS=600",
         tests=targets("Feature"), width=2),
    Part("killed-writers-soak", SOAK, 700, 3600, f'export BOREALIS_FULL_SIZE=1; {features(writers="")}',
         needs=("aws", "etcd")),

    # Encryption, logins and the audit trail.
    Part("security-units", PRODUCT, 15, 900, tests=targets("Security"), skip=KEY_SERVICES, width=2),
    Part("encryption", LONG, 110, 1500, security(encryption="formats postgresql wrong_keys rotation", audit="requests"),
         needs=("aws", "pgaudit")),
    Part("logins", LONG, 70, 1500,
         security(logins="postgresql_tokens postgresql_rotations postgresql_allow_list postgresql_rewinds"),
         needs=("aws",), needs_root=True),
    Part("limited-keys", LONG, 150, 1500, security(limited_keys=""), needs=("aws", "etcd"), needs_root=True),
    Part("key-providers", LONG, 15, 900, aws("key_services.py", folder="Security").removesuffix(' "$BOREALIS" '),
         tests=KEY_SERVICES, needs=("aws", "key-services")),
    Part("encryption-long", LONG, 300, 2400, security(encryption="sqlite mariadb mysql copies services machines"),
         needs=(*AWS_MYSQL, "key-services", "etcd")),
    Part("service-keys", LONG, 1300, 3600, security(service_keys="one_machine withdrawn_key machines returning_key"),
         needs=("aws", "key-services", "etcd"), needs_root=True),
    Part("service-keys-0.5", LONG, 40, 1500, security(service_keys="earlier_release"), needs=("aws", "key-services"),
         needs_root=True),
    Part("encryption-ceph", LONG, 90, 1500, f"{CEPH_TOOL} {security(encryption='ceph')}", needs=("aws", "ceph")),
    Part("logins-long", LONG, 600, 3600, security(logins="", audit="postgresql mariadb"),
         needs=(*AWS_MYSQL, "etcd", "pgaudit", "mariadb-audit"), needs_root=True),
    Part("logins-soak", SOAK, 1500, 3600, f"export BOREALIS_ROTATIONS=20; {security(logins='')}",
         needs=(*AWS_MYSQL, "etcd"), needs_root=True),
    Part("aws-security", LONG, 180, 1800,
         f"{security(api='encryption snapshot_copies postgresql mysql')}; "
         f"unshare --net {security(api='security_groups')}",
         needs=AWS_MYSQL, needs_root=True),

    # Monitoring, with a real browser and a real Prometheus.
    Part("console-smoke", PRODUCT, 20, 900, aws("console.py", "access user_text", "Monitoring"),
         needs=("aws", "chromium")),
    Part("console", LONG, 130, 1800,
         aws("console.py", "topology sqlite_history postgresql_history mariadb_history service", "Monitoring"),
         needs=("aws", "chromium", "mariadb")),
    Part("prometheus", LONG, 50, 1500, aws("prometheus.py", "", "Monitoring"), needs=("aws", "prometheus"),
         reads_manual=True),
    Part("database-health", LONG, 300, 1800, aws("database_health.py", "", "Monitoring"), needs=AWS_MYSQL),
    Part("insights", LONG, 110, 1800, aws("insights.py", "", "Monitoring"), needs=AWS_MYSQL),

    # The manual, and the tests themselves.
    Part("manual", PRODUCT, 30, 900,
         'Tests/Documentation/messages.py; Tests/Documentation/references.py --build "$BUILD"; '
         'Documentation/Tools/performance_chart.py --check; Tests/Documentation/tutorials.py "$BUILD"',
         reads_manual=True),
    Part("tutorial-mysql", LONG, 60, 1800,
         'PATH="/opt/mysql-8.4/bin:$PATH" Tests/Documentation/tutorials.py "$BUILD" --only mysql',
         needs=("mysql",), needs_root=True, reads_manual=True),
    Part("tutorial-aws", LONG, 150, 1800,
         'PATH="$PWD/.build-aws/bin:$PATH" Tests/Documentation/tutorials.py "$BUILD" --only aws',
         needs=AWS_MYSQL, needs_root=True, reads_manual=True),
    Part("service-manual", LONG, 120, 1800, aws("service_manual.py"), needs=("aws", "etcd", "keepalived"),
         needs_root=True, reads_manual=True),
    Part("api-reference", LONG, 150, 1500, 'Documentation/Tools/docc.sh "$BUILD"', computes=True,
         reads_repository=True),
    Part("ledger", PRODUCT, 3, 600, aws("lost_rows.py", "sqlite", "Ledger"), needs=("aws",)),
    Part("ledger-postgresql", LONG, 20, 900, aws("lost_rows.py", "postgresql", "Ledger"), needs=("aws",)),
    Part("runner", PRODUCT, 5, 600, "python3 -m unittest discover -s Tests/Runner", builds=(EVERYTHING,),
         reads_repository=True),

    # Earlier releases, and the package.
    Part("released-0.2-clusters", CI, 45, 900, 'Tests/Released/run.sh "$BOREALIS" clusters-335734a'),
    Part("released-0.3-clusters", CI, 45, 900,
         aws("run.sh", "clusters-1341bc83", "Released"),
         needs=("aws", "mysql"), needs_root=True),
    Part("released-0.4-clusters", CI, 90, 1500, aws("clusters_6bff8be8.py", "", "Released"), alone=FIXED_PORTS,
         needs=("aws", "etcd", "postgresql-extensions"), needs_root=True),
    Part("released-0.5-clusters", CI, 15, 900, aws("clusters_d8bf3f08.py", "", "Released"), needs=("aws",),
         needs_root=True),
    Part("released-0.6-clusters", CI, 60, 1500, aws("clusters_b39eb18c.py", "", "Released"), needs=("aws",),
         needs_root=True),
    Part("released-downgrades", CI, 5, 600, "Tests/EndToEnd/Upgrade/downgrades.py", needs_root=True),
    Part("released-0.1-clusters", CI, 35, 900, 'Tests/Released/run.sh "$BOREALIS" clusters-52eb01a backups'),
    Part("released-programs", CI, 30, 1200,
         'Tests/Released/commands.py "$BOREALIS"; Tests/Released/programs.py "$BUILD"', computes=True,
         reads_manual=True),
    Part("package", CI, 70, 1500,
         'Tests/EndToEnd/Package/first-hour.sh "$PACKAGE"',
         needs=("package", "etcd"), needs_root=True),
    Part("stack-trace", CI, 15, 600,
         'Tests/EndToEnd/Package/installed.sh "$PACKAGE" Tests/EndToEnd/Package/stack-trace.sh',
         needs=("package",), needs_root=True),
    Part("runtime-types", LONG, 10, 600, 'Tests/EndToEnd/Package/runtime-types.sh "$BOREALIS" "$LAB"'),
    Part("chart", CI, 5, 300, ".build-schemas/bin/python3 Tests/EndToEnd/Containers/chart.py", needs=("helm",)),
    Part("pods", PLATFORM, 600, 2400, aws("pods.py", folder="Containers"), needs=("aws", "etcd", "nftables"),
         needs_root=True),
    containers("image", 700, "compose", "mariadb"),
    containers("image-versions", 900, "opentofu"),
    containers("kubernetes", 2200, "helm", "kubernetes", "minio", "opentofu"),
    Part("released-levels", LONG, 120, 1500, 'Tests/Released/run.sh "$BOREALIS" levels',
         needs=("postgresql-extensions",), needs_root=True),
    Part("released-client", LONG, 600, 3600, "Tests/Released/programs.py --package", reads_manual=True),
    Part("mysql-outside-upgrade", LONG, 120, 1800,
         f'for engine in mysql mariadb; do {with_mysql("8.4")} {MYSQL_OUTSIDE} $engine upgrade; done',
         needs=("mysql", "mariadb", "mysql-clients"), needs_root=True),
    Part("mixed-releases", LONG, 900, 3600, upgrade("mixed.py"), needs=("etcd",)),
    Part("rolling-upgrade", LONG, 700, 3600, upgrade("commands.py"), needs=("etcd",)),
    Part("upgrade-single-service", LONG, 700, 3600, upgrade("single_service.py"), needs=("aws",)),
    Part("rolling-service", LONG, 800, 3600, upgrade("rolling_service.py"),
         needs=("aws", "etcd"), needs_root=True),

    # Other distributions and architectures. The parts for Debian build the last commit, without uncommitted changes.
    Part("requirements", PRODUCT, 5, 600, "Tests/EndToEnd/Platforms/requirements.py"),
    Part("headers", PLATFORM, 60, 1200, 'Tests/EndToEnd/Platforms/headers.py "$BUILD"', computes=True,
         needs=("headers",)),
    Part("headers-all", PLATFORM, 500, 3600, 'Tests/EndToEnd/Platforms/headers.py "$BUILD" --all', computes=True,
         needs=("headers",)),
    Part("macos", PLATFORM, 30, 900, "Tests/EndToEnd/Platforms/macos.py", computes=True, needs=("zig",),
         reads_repository=True),
    *(Part(f"debian-{number}", PLATFORM, 3000, 10800, f"Tests/EndToEnd/Platforms/debian.sh {name}", needs=("roots",),
           needs_root=True) for number, name in ((12, "bookworm"), (13, "trixie"))),

    # Further engines, faults and measurements.
    Part("mysql80-engine", LONG, 150, 1800, with_mysql("8.0"), tests=MYSQL_SERVERS + "MySQL(Behavior|Flush)Tests",
         needs=("mysql80",)),
    Part("mysql80-outside", LONG, 120, 1800,
         f"{with_mysql('8.0')} {MYSQL_OUTSIDE} mysql running errors own_statements backtrack",
         needs=("mysql80", "mysql-clients")),
    Part("mysql9-outside", LONG, 180, 1800,
         f"{with_mysql('9.6')} {MYSQL_OUTSIDE} mysql stopped running errors backtrack_source copies",
         needs=("mysql9", "mysql-clients")),
    Part("mysql-rare-cases", LONG, 400, 3600,
         f"{with_mysql('8.4')} {MYSQL_USE} mysql migration history serverless; for engine in mysql mariadb; do "
         f"{with_mysql('8.4')} {MYSQL_USE} $engine full_disk large accounts acknowledged --all-statements; done",
         needs=("mysql", "mariadb", "mysql-clients"), needs_root=True),
    Part("mysql-use-long", SOAK, 2400, 7200,
         f"for engine in mysql mariadb; do {with_mysql('8.4')} {MYSQL_USE} $engine "
         "kills accounts acknowledged --kills 200 --all-statements; done",
         needs=("mysql", "mariadb", "mysql-clients"), needs_root=True),
    Part("driver-faults", LONG, 150, 1800,
         f'{with_mysql("8.4")} /usr/bin/python3 Tests/EndToEnd/Features/driver_faults.py "$BOREALIS" '
         "sqlite postgresql mariadb mysql", needs=("mysql", "mariadb", "mysql-clients")),
    Part("mysql-machines", LONG, 600, 3600,
         'for engine in mysql mariadb; do /usr/bin/python3 Tests/EndToEnd/Machines/run.py "$BOREALIS" planned servers '
         'machine_lost --engine $engine; '
         '/usr/bin/python3 Tests/EndToEnd/Machines/regions.py "$BOREALIS" --engine $engine '
         "--rounds 1; done", needs=("mysql", "mariadb", "mysql-clients", "etcd")),
    Part("service-targets", BENCH, 900, 3600, aws("service_targets.py"), alone=MEASURES, needs=("aws", "etcd"),
         needs_root=True),
    Part("failover-times", BENCH, 400, 3600, aws("failover_times.py"), alone=MEASURES, needs=("aws", "etcd", "patroni"),
         needs_root=True),
    Part("operations-soak", SOAK, 700, 3600,
         "export BOREALIS_FULL_SIZE=1; " + operations(
             connection_proxy="failovers pause many_clients", engine_versions="patch upgrade", blue_green="switches"),
         needs=WITH_PROXY, needs_root=True),
    Part("screenshot", BENCH, 45, 900, aws("screenshot.py", '"$BUILD/console.png"', "Monitoring"),
         needs=("aws", "chromium")),
    Part("hosts-all", LONG, 700, 3600, 'Tests/EndToEnd/Machines/run.py "$BOREALIS" all', needs=("etcd",)),
    Part("partitions", LONG, 300, 1800, 'Tests/EndToEnd/Machines/run.py "$BOREALIS" partitions',
         needs=("etcd", "nftables"),
         needs_root=True),
    Part("copies", LONG, 90, 1800, 'Tests/EndToEnd/Machines/copies.py "$BOREALIS" returning slow_link',
         needs=("nftables",), needs_root=True),
    Part("fresh-hosts", LONG, 600, 3600,
         'Tests/EndToEnd/Package/three-hosts.sh "$PACKAGE"',
         needs=("package", "hosts"), needs_root=True),
    Part("fresh-service", LONG, 600, 3600,
         'env PATH="$PWD/.build-aws/bin:$PATH" Tests/EndToEnd/Package/three-hosts.sh "$PACKAGE" service',
         alone=INSTALLS, needs=("aws", "package", "hosts"), needs_root=True),
    *(Part(f"cgroup-v2-{name}", PLATFORM, seconds, 7200,
           f'Tests/EndToEnd/Package/guest.sh "$PACKAGE" Tests/EndToEnd/Package/enforced-sizes.sh {name}',
           needs=("package", "guest"), needs_root=True)
      for name, seconds in (("cluster", 600), ("service", 700), ("machines", 1200))),
    *(Part(name, tier, 900, 7200,
           'old=$(Tests/EndToEnd/Upgrade/build-release.sh); '
           f'Tests/EndToEnd/Soak/soak.py "$BOREALIS" --released "$old" --engine {engine}', alone=INSTALLS,
           needs=("hosts",), needs_root=True)
      for name, tier, engine in (("maintenance-soak", LONG, "postgresql"), ("maintenance-sqlite", SOAK, "sqlite"))),
    Part("failover-soak", SOAK, 900, 7200, 'Tests/EndToEnd/Soak/soak.py "$BOREALIS" failovers --engine postgresql',
         alone=INSTALLS, needs=("hosts",), needs_root=True),
    Part("mount-stress", LONG, 300, 1800, 'Tests/EndToEnd/mount-stress.sh "$BOREALIS"', needs=("stress",)),
]
# fmt: on
