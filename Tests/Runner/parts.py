"""The table of all test parts. Documentation/Internals/Testing.md explains the tiers."""

from part import Part, Tier

QUICK, CI, LONG = Tier.QUICK, Tier.CI, Tier.LONG
LONG_BUDGET_SECONDS = 1500
EXPECTED_SKIPS = ("this process may forward", "writes missing fixtures")

def sim(name, options, seeds):
    return Part(f"sim-{name}", QUICK, 20, 900, f'"$BOREALIS" sim {options} --seed "$SEED" --seeds {seeds}', computes=True)

PG = r"^PostgreSQLTests\."
PARTS = [
    *[Part(n.lower(), QUICK, 30, 1500, tests=rf"^{n}Tests\.", width=1, computes=True) for n in "Core Wire ReplicationPolicy StorageNode Volume Simulation Archive Tidy".split()],
    *[Part(n.lower(), QUICK, 60, 1500, tests=rf"^{n}Tests\.", width=w) for n, w in [("Allocation",1),("Crash",1),("Etcd",4),("FileSystem",1),("Foundation",0),("GRDB",4),("SQLite",4),("Shell",4),("StorageBackend",0),("Transport",4),("VolumeHost",4),("Mount",0),("Router",1),("BackupSink",0),("Cluster",4),("ClusterSeam",4),("Control",4),("Machines",4),("Observability",4),("Backup",4)]],
    Part("postgresql", QUICK, 900, 2500, tests=PG),
    Part("rounds", QUICK, 50, 900, 'Tests/Time/rounds.py "$BOREALIS" sqlite 2; Tests/Time/rounds.py "$BOREALIS" postgresql 1'),
    Part("capacity", QUICK, 50, 900, 'Tests/Capacity/use.py "$BOREALIS" 1'),
    Part("hosts", QUICK, 50, 900, 'Tests/Machines/run.py "$BOREALIS" machine_lost'),
    Part("regions", QUICK, 50, 900, 'Tests/Machines/regions.py "$BOREALIS" --rounds 1 --mebibytes 2'),
    Part("released", QUICK, 50, 900, 'Tests/Released/run.sh "$BOREALIS"'),
    Part("examples", QUICK, 50, 900, 'for e in Examples/*/; do time "$BUILD/$(basename "$e")"; echo $e; done'),
]
