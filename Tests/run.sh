#!/bin/bash
# run.sh BUILD: runs everything that `make test` has built in the folder BUILD. Exit code 1 where anything fails.
#
# Two lanes run side by side. The first only computes, and takes the processor time that the second leaves. The second waits
# for disks, servers and time limits, and is sensitive to a crowded machine. Each part prints one line; a part that fails
# prints its output, too. SIM_MINUTES: how long each campaign of the simulator runs; without it every machine runs the same seeds.
set -uo pipefail
build=$(realpath "${1:?usage: run.sh BUILD}")
cd "$(dirname "$0")/.."
logs=$build/test-logs
rm -rf "$logs" && mkdir -p "$logs"

part() { # part NAME COMMAND...
  local name=$1 begin=$SECONDS
  shift
  if "$@" >"$logs/$name" 2>&1 </dev/null; then
    printf 'ok      %-12s %4d s  %s\n' "$name" $((SECONDS - begin)) "$(tail -1 "$logs/$name" | cut -c1-110)"
  else
    printf 'FAILED  %-12s %4d s  %s\n' "$name" $((SECONDS - begin)) "$logs/$name"
    { grep -A3 '^✘' "$logs/$name" | head -100; grep -v '^[◇✔]' "$logs/$name" | tail -60; } | cut -c1-1000
    touch "$logs/failed"
  fi
}
tests=("$build/borealisPackageTests.xctest" --testing-library swift-testing)
examples() { for one in Examples/*; do echo "== $one"; "$build/${one#*/}" || return; done; }
rounds() { Tests/Time/rounds.py "$build/borealis" sqlite 15 && Tests/Time/rounds.py "$build/borealis" postgresql 5; }
benchmarks() { for kind in volume sqlite postgresql time capacity fleet global; do "$build/borealis" bench $kind --trial || return; done; }

# Swift has one thread for each processor, and clusters are tasks. Tests of machines never suspend, and clients of mounts and
# of the router block; sinks have time limits. So each of these groups has a process of its own.
machines='^(Core|Wire|ReplicationPolicy|StorageNode|Volume|Simulation|Archive|Tidy)Tests\.'
mounts='^MountTests\.'
router='^RouterTests\.'
sinks='^BackupSinkTests\.'
ceph='^RADOSTests\.'
clusters='^(Cluster|ClusterSeam|Control|Machines|Observability|PostgreSQL|Backup)Tests\.'

campaign() { if [ -n "${SIM_MINUTES:-}" ]; then echo "--minutes $SIM_MINUTES"; else echo "--seeds $1"; fi; }
computing() {
  part machines nice -n 19 "${tests[@]}" --filter "$machines"
  part client nice -n 19 Tests/Released/client.sh build
  part pages nice -n 19 "$build/borealis" sim $(campaign 1400)
  part sql nice -n 19 "$build/borealis" sim --workload sql $(campaign 480)
  part large nice -n 19 "$build/borealis" sim --large-commits $(campaign 1000)
  part hosts nice -n 19 "$build/borealis" sim --machines $(campaign 110)
  part regions nice -n 19 "$build/borealis" sim --regions $(campaign 200)
  part backup nice -n 19 "$build/borealis" sim --backup $(campaign 1000)
}
waiting() {
  part threads "${tests[@]}" --skip "$machines|$mounts|$router|$sinks|$ceph|$clusters"
  part mounts "${tests[@]}" --filter "$mounts"
  part router "${tests[@]}" --no-parallel --filter "$router"
  part sinks "${tests[@]}" --filter "$sinks"
  # Four at a time: sixty clusters at once look like lost instances to each other.
  part clusters env SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=4 "${tests[@]}" --filter "$clusters"
  part rounds rounds
  part capacity Tests/Capacity/use.py "$build/borealis"
  part kills Tests/Large/kills.py "$build/borealis" 96 4
  part memory Tests/Large/memory.py "$build/borealis" 256
  part fleet Tests/Machines/run.py "$build/borealis"
  part global Tests/Machines/regions.py "$build/borealis"
  part ceph Tests/Ceph/cluster.sh run Tests/Ceph/run.sh "$build"
  part examples examples
  part benchmarks benchmarks
  part released Tests/Released/run.sh "$build/borealis"
}
computing &
lane=$!
waiting
wait $lane
part consumer Tests/Released/client.sh run
echo "$SECONDS s; the output of each part is in $logs"
[ ! -e "$logs/failed" ]
