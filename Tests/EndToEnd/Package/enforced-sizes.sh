#!/bin/bash
# enforced-sizes.sh SCENARIO: checks that the package's units enforce instance sizes with systemd and cgroup v2.
#
# It changes and reboots the machine, so run it as `guest.sh PACKAGE enforced-sizes.sh SCENARIO`. The scenarios are
# `cluster` for borealis@, `service` for borealis-serve@, and `machines` for a service of three machines. Those are
# three units of the one guest, each in a network namespace.
set -euo pipefail
[ "$(hostname)" = guest ] || { echo "enforced-sizes.sh: run this script with guest.sh" >&2; exit 1; }
export AWS_EC2_METADATA_DISABLED=true HOME=/root
groups=/sys/fs/cgroup/system.slice
services="$groups/system-borealis\\x2dserve.slice"
scopes="$services/system-borealis\\x2dserve-clusters.slice"
said=/run/said password=enforced-sizes-password
enforced="instance sizes limit the CPU and the memory"
mebibyte=$((1 << 20)) gibibyte=$((1 << 30))

# MARK: Checks

passed() { echo "$SECONDS s: $1"; }
fail() {
  echo "FAILED: $*"
  ps -C borealis,postgres,systemd-run -o pid,cgroup:150,args | cut -c 1-260 || true
  journalctl --no-pager -n 40 -u 'borealis*'
  tail -n 15 /var/lib/borealis/*/{clusters,hosts}/*/up.log 2>/dev/null || true
  exit 1
}
await() { # await WHAT COMMAND...
  local deadline=$((SECONDS + 600))
  until "${@:2}" >$said 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting until $1: $(tail -n 40 $said)"
    sleep 3
  done
}
expect() { "${@:2}" >$said 2>&1 || fail "expected that $1: $(tail -n 40 $said)"; } # expect WHAT COMMAND...
prints() { # prints PATTERN COMMAND...
  local output
  output=$("${@:2}" 2>&1) || true
  echo "$output"
  grep -qE -- "$1" <<<"$output"
}
equal() { echo "found '$1' instead of '$2'" && [ "$1" = "$2" ]; }
group_of() { echo "/sys/fs/cgroup$(cut -d: -f3- "/proc/$1/cgroup")"; }
main_process() { systemctl show --value --property MainPID "$1"; }
has_new_process() { ! prints "^(0|$2)\$" main_process "$1"; } # has_new_process UNIT FORMER_PROCESS
count_groups() { find $groups -type d -name "$1" | wc -l; }
has_groups() { equal "$(count_groups "$1")" "$2"; } # has_groups PATTERN COUNT

# Checks that a cluster's process is in GROUP/main, and each of its servers with all its children in a group of its own.
is_divided() { # is_divided GROUP PROCESS SERVERS
  local postmaster child own found=()
  equal "$(group_of "$2")" "$1/main" && equal "$(cat "$1/cgroup.procs")" "" || return 1
  for postmaster in $(pgrep -P "$2" -x postgres); do
    own=$(group_of "$postmaster")
    echo "a server is in $own"
    [[ $own == "$1"/server-* ]] || return 1
    for child in $(pgrep -P "$postmaster"); do equal "$(group_of "$child")" "$own" || return 1; done
    found+=("$own")
  done
  equal "$(printf '%s\n' "${found[@]}" | sort)" "$(printf '%s\n' "$1"/server-* | sort)" && equal ${#found[@]} "$3"
}
has_limits() { # has_limits GROUP CPU_PERCENT BYTES
  equal "$(cat "$1/cpu.max") $(cat "$1/memory.max")" "${2}000 100000 $3"
}
move_processes() { # move_processes FROM TO
  local process
  for process in $(pgrep -x postgres); do
    if [ "$(group_of "$process")" = "$1" ]; then echo "$process" >"$2/cgroup.procs" || true; fi
  done
}

# MARK: Clusters

sql() { borealis sql --cluster "$directory" "$1"; }
rows=0
# Adds a row, and finds all the earlier ones.
commit() {
  rows=$((rows + 1))
  await "a commit succeeds" sql "CREATE TABLE IF NOT EXISTS t (n int PRIMARY KEY); INSERT INTO t VALUES ($rows) ON CONFLICT DO NOTHING"
  await "the table has $rows rows" prints "rows=$rows\\b" sql "SELECT 'rows=' || count(*) FROM t"
}
status_says() { prints "$1" borealis status "$directory"; }
has_available() { equal "$(borealis status "$directory" --json | grep -o '"state":"available"' | wc -l)" "$1"; }
exhaust_memory() { # exhaust_memory GROUP
  await "the kernel kills a query" prints '^oom_kill [1-9]' run_large_query "$1"
  await "an event names the memory limit" prints "memory limit" borealis events "$directory"
}
run_large_query() {
  sql "SELECT length(repeat(repeat('x', 1000000), 900))" || true
  cat "$1/memory.events"
}

cluster() {
  local unit=borealis@shop own=$groups/system-borealis.slice/borealis@shop.service process
  directory=/var/lib/borealis/shop
  borealis up $directory --name shop --engine postgresql --replication single --readers 1 \
    --class "512 MiB, 1 processors" >/root/up.log 2>&1 &
  await "the cluster has been created" has_available 2
  expect "a cluster outside the unit has no limits" status_says "sizes are not enforced"
  borealis down $directory >/dev/null
  wait

  systemctl start $unit
  await "the unit runs the cluster" has_available 2
  process=$(main_process $unit)
  await "each process is in its group" is_divided $own "$process" 2
  for instance in 1 2; do await "the limits apply" has_limits $own/server-shop.shop-$instance 100 $((512 * mebibyte)); done
  expect "the status reports the limits" status_says "$enforced"
  commit
  passed "borealis@ gives each server a group with its limits"

  borealis modify $directory shop-2 --class "2 GiB, 3 processors" >/dev/null
  await "the limits grow" has_limits $own/server-shop.shop-2 300 $((2 * gibibyte))
  borealis modify $directory shop-2 --class "1 GiB, 2 processors" >/dev/null
  await "only the CPU limit shrinks" has_limits $own/server-shop.shop-2 200 $((2 * gibibyte))
  echo max >$own/server-shop.shop-2/memory.max
  systemctl daemon-reload
  await "a removed limit is restored" has_limits $own/server-shop.shop-2 200 $((2 * gibibyte))
  passed "the limits follow the size"

  exhaust_memory $own/server-shop.shop-1
  await "the reader has been promoted" prints '"identifier":"shop-2"[^]]*"role":"writer".*"identifier":"shop-1"' \
    borealis status $directory --json
  await "both instances run again" has_available 2
  expect "the unit has survived" equal "$(main_process $unit)" "$process"
  await "each process is in its group" is_divided $own "$process" 2
  await "the restart has lowered the memory limit" has_limits $own/server-shop.shop-2 200 $gibibyte
  commit
  passed "a query that exceeds the memory causes a failover"

  borealis remove $directory shop-1 >/dev/null
  await "the reader's group is gone" is_divided $own "$process" 1
  kill -KILL "$process"
  await "systemd restarts the unit" has_new_process $unit "$process"
  commit
  await "each process is in its group" is_divided $own "$(main_process $unit)" 1
  await "the limits apply" has_limits $own/server-shop.shop-2 200 $gibibyte
  passed "the limits apply again after a crash"

  mkdir -p /etc/borealis/shop
  echo BOREALIS_CGROUP=off >/etc/borealis/shop/environment
  systemctl restart $unit
  commit
  expect "the status reports no limits" status_says "sizes are not enforced"
  expect "no server has a group" has_groups 'server-*' 0
  systemctl stop $unit
  passed "BOREALIS_CGROUP=off removes the limits"
}

# MARK: A service on one machine

# The commands that precede a client, which select its machine.
enter=()
rds() { # rds ACTION PARAMETER=VALUE...
  local key
  key=$(sed -n 's/^aws_\(access_key_id\|secret_access_key\) *= *//p' "$service/credentials" | paste -sd:)
  "${enter[@]}" curl --silent --show-error --fail-with-body --noproxy '*' --aws-sigv4 aws:amz:eu-west-1:rds --user "$key" \
    --data "Version=2014-10-31&Action=$(IFS='&' && echo "$*")" http://127.0.0.1:7480/
}
# A request is repeated, because an earlier change may still be in progress.
request() { await "$1 is accepted" rds "$@"; }
create_cluster() { # create_cluster CLASS...
  local number=0 class
  await "the API answers" rds DescribeDBClusters
  request CreateDBCluster DBClusterIdentifier=shop Engine=aurora-postgresql MasterUsername=master \
    MasterUserPassword=$password ServerlessV2ScalingConfiguration.{MinCapacity=3,MaxCapacity=4}
  endpoint=$(sed -n 's,.*<Endpoint>\([^<]*\)<.*,\1,p' $said)
  resource=$(sed -n 's,.*<DbClusterResourceId>\([^<]*\)<.*,\1,p' $said)
  for class in "$@"; do
    number=$((number + 1))
    request CreateDBInstance DBClusterIdentifier=shop DBInstanceIdentifier=shop-$number Engine=aurora-postgresql \
      "DBInstanceClass=$class"
  done
  await_instances $#
}
await_instances() { await "$1 instances are available" has_instances "$1"; }
has_instances() { equal "$(rds DescribeDBInstances | grep -o '<DBInstanceStatus>available' | wc -l)" "$1"; }
set_options() { echo "BOREALIS_SERVE_OPTIONS=--replication single --memory 2GiB $*" >/etc/borealis/rds/environment; }
cluster_processes() { pgrep -f '^/usr/bin/borealis up '; }
scope_of() { dirname "$(group_of "$1")"; }
# Checks that there are so many cluster processes with one server each, and that each has a scope with these limits.
are_in_scopes() { # are_in_scopes COUNT CPU_PERCENT BYTES
  local process scope
  equal "$(cluster_processes | wc -l)" "$1" && has_groups 'borealis-*.scope' "$1" || return 1
  for process in $(cluster_processes); do
    scope=$(scope_of "$process")
    equal "$(dirname "$scope")" "$scopes" && is_divided "$scope" "$process" 1 || return 1
    has_limits "$scope"/server-* "$2" "$3" || return 1
  done
}
servers() { pgrep -P "$(cluster_processes | paste -sd,)" -x postgres; }
restart_cluster() {
  borealis down "$directory" >/dev/null
  commit
}

service() {
  local unit=borealis-serve@rds before process server
  service=/var/lib/borealis/rds
  if [ -e /root/rows ]; then
    service_after_reboot
    return
  fi
  mkdir -p /etc/borealis/rds
  set_options
  systemctl enable --quiet --now $unit
  create_cluster db.t4g.medium
  directory=$service/clusters/$resource
  commit
  expect "sizes are not enforced by default" status_says "sizes are not enforced"
  expect "the server is in the unit" equal "$(group_of "$(servers)")" "$services/$unit.service"
  passed "a service enforces no size by default"

  set_options --enforce-sizes
  systemctl set-property --runtime $unit MemoryMax=3G
  systemctl restart $unit
  await "a limit of the unit is refused" prints "set that limit on the unit's slice" journalctl -n 20 -u $unit
  systemctl set-property --runtime $unit MemoryMax=infinity
  systemctl set-property --runtime "${services##*/}" MemoryMax=3G
  await "the API answers" rds DescribeDBClusters
  expect "the running cluster still has no limits" status_says "sizes are not enforced"
  restart_cluster
  await "the cluster has a scope" are_in_scopes 1 200 $((512 * mebibyte))
  expect "the status reports the limits" status_says "3(\\.0+)? GiB are available; $enforced"
  expect "the service is in its unit" equal "$(group_of "$(main_process $unit)")" "$services/$unit.service"
  passed "--enforce-sizes applies from the next start of a cluster"

  before=$(cluster_processes && servers)
  systemctl restart $unit
  await "the API answers" rds DescribeDBClusters
  process=$(main_process $unit)
  kill -KILL "$process"
  await "systemd restarts the unit" has_new_process $unit "$process"
  await_instances 1
  commit
  expect "the cluster has kept running" equal "$(cluster_processes && servers)" "$before"
  await "the limits still apply" are_in_scopes 1 200 $((512 * mebibyte))
  passed "the unit restarts while its cluster runs"

  process=$(cluster_processes) server=$(group_of "$(servers)")
  move_processes "$server" "$(group_of "$process")"
  await "the status reports a server without limits" status_says "not enforced, because a server runs outside"
  request RebootDBInstance DBInstanceIdentifier=shop-1
  await "the reboot has restored the limits" are_in_scopes 1 200 $((512 * mebibyte))
  await "the status reports the limits" status_says "$enforced"
  exhaust_memory "$server"
  commit
  expect "the scope has survived" equal "$(cluster_processes)" "$process"
  passed "the status is observed, and a query that exceeds the memory ends only its server"

  request ModifyDBInstance DBInstanceIdentifier=shop-1 DBInstanceClass=db.serverless ApplyImmediately=true
  await "the limits follow the capacity" are_in_scopes 1 75 $((8 * gibibyte))
  await_instances 1
  kill -KILL "$process"
  commit
  await "only the new process has a scope" are_in_scopes 1 75 $((8 * gibibyte))
  passed "the limits follow the size, and apply again after a crash"

  commit
  echo $rows >/root/rows
  systemctl reboot
  sleep infinity
}
service_after_reboot() {
  local unit=borealis-serve@rds
  rows=$(cat /root/rows) directory=$(echo $service/clusters/*)
  commit
  expect "the shutdown was graceful" equal "$(journalctl -b -u $unit | grep -c "ended unexpectedly")" 0
  await "the cluster has a scope" are_in_scopes 1 75 $((8 * gibibyte))
  passed "the limits apply after a reboot"

  set_options
  systemctl restart $unit
  await "the API answers" rds DescribeDBClusters
  expect "the running cluster still has limits" status_says "$enforced"
  restart_cluster
  expect "the status reports no limits" status_says "sizes are not enforced"
  await "the scope is gone" has_groups 'borealis-*.scope' 0
  passed "the removal of the option applies from the next start of a cluster"
}

# MARK: A service on three machines

add_machine() { # add_machine NAME ADDRESS
  ip netns add "$1"
  ip link add "to-$1" up master hub type veth peer name eth0 netns "$1"
  printf 'address add %s/24 dev eth0\nlink set eth0 up\nlink set lo up\n' "$2" | ip -n "$1" -batch -
  borealis join "/root/keys/$1.pem" --root "/srv/$1" >/dev/null
  ln -s "/srv/$1/etc/borealis/rds" "/etc/borealis/$1"
  sed -i 's/^BOREALIS_SERVE_OPTIONS=.*/& --memory 64GiB --addresses 127.88.0.0\/16 --enforce-sizes/' "/etc/borealis/$1/environment"
  systemctl start "borealis-serve@$1"
}
# Prints the machine that runs the host with a role.
machine_of() { # machine_of writer|reader
  local process
  for process in $(cluster_processes); do
    if pgrep -P "$(pgrep -P "$process" -x postgres)" -f walwriter >/dev/null; then echo writer; else echo reader; fi |
      grep -qx "$1" && ip netns identify "$process" && return
  done
}
host_on() { pgrep -f "^/usr/bin/borealis up /var/lib/borealis/$1/"; }

machines() {
  local writer before process
  sql() { "${enter[@]}" psql -XAtqc "$1" "host=$endpoint user=master password=$password dbname=postgres"; }
  mkdir -p /etc/borealis /etc/systemd/system/borealis-serve@.service.d
  cat >/etc/systemd/system/borealis-serve@.service.d/network.conf <<'UNIT'
[Service]
ExecStart=
ExecStart=nsenter --net=/run/netns/%i /usr/bin/borealis serve /var/lib/borealis/%i $BOREALIS_SERVE_OPTIONS
UNIT
  systemctl daemon-reload
  ip link add hub up type bridge
  borealis certs /root/keys --service --name rds --backup-to /srv/backups a=192.0.2.1 b=192.0.2.2 c=192.0.2.3 >/dev/null
  for machine in a=1 b=2 c=3; do add_machine "${machine%=*}" "192.0.2.${machine#*=}"; done
  service=/var/lib/borealis/a enter=(nsenter --net=/run/netns/a)
  create_cluster db.t4g.medium db.t4g.medium
  commit
  await "each host has a scope" are_in_scopes 2 200 $((4 * gibibyte))
  writer=$(machine_of writer)
  directory=$(echo "/var/lib/borealis/$writer"/hosts/*)
  expect "the status reports the limits" status_says "$enforced"
  for process in $(pgrep -f '^/usr/bin/(borealis serve|etcd)'); do
    expect "the service's own processes are in their units" \
      equal "$(group_of "$process")" "$services/borealis-serve@$(ip netns identify "$process").service"
  done
  passed "each host of a service on three machines has a scope"

  process=$(host_on "$(machine_of reader)")
  move_processes "$(echo "$(scope_of "$process")"/server-*)" "$(group_of "$process")"
  await "the writer's host reports the reader" status_says "not enforced, because on host .*outside"
  move_processes "$(group_of "$process")" "$(echo "$(scope_of "$process")"/server-*)"
  await "the status reports the limits" status_says "$enforced"
  passed "the status covers the other machines"

  before=$(host_on "$writer") process=$(main_process "borealis-serve@$writer")
  kill -KILL "$process"
  await "systemd restarts the unit" has_new_process "borealis-serve@$writer" "$process"
  expect "the host has kept running" equal "$(host_on "$writer")" "$before"
  commit
  await_instances 2
  passed "a killed unit restarts while its host runs"

  writer=$(machine_of writer) before=$(host_on "$writer")
  systemctl restart "borealis-serve@$writer"
  expect "the host has left its machine" test ! -e "/proc/$before"
  commit
  await "each host has a scope" are_in_scopes 2 200 $((4 * gibibyte))
  passed "the limits apply after the instances have moved"
}

systemctl --version | sed -n 1p
case ${1:-} in
cluster) cluster ;;
service) service ;;
machines) machines ;;
*) fail "usage: enforced-sizes.sh cluster|service|machines" ;;
esac
