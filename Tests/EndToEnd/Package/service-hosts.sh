# shellcheck shell=bash disable=SC2154 # three-hosts.sh defines the variables.
# Sets up a service on three fresh hosts as the manual describes, and then loses, upgrades and reboots them.
#
# `three-hosts.sh PACKAGE service` reads this file after it has installed the package on the hosts. It needs the AWS CLI.
directory=/var/lib/borealis/rds
password='fresh-hosts-password'
declare -A endpoints
rows=0

rds() { # rds HOST ARGUMENT...
  ip netns exec "$1" env -i PATH="$PATH" AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null \
    AWS_SHARED_CREDENTIALS_FILE="$work/$1$directory/credentials" \
    aws --endpoint-url http://127.0.0.1:7480 --region eu-west-1 --output text rds "${@:2}"
}
sql() { # sql HOST CLUSTER STATEMENT
  on "$1" PGPASSWORD=$password psql -XAtqc "$3" \
    "host=${endpoints[$2]} user=master dbname=postgres sslmode=verify-full sslrootcert=$directory/ca.crt connect_timeout=10"
}
# Adds a row to each cluster through each running host, and finds all the earlier rows.
commit() {
  local host cluster
  for host in "${!booted[@]}"; do
    rows=$((rows + 1))
    for cluster in "${!endpoints[@]}"; do
      await "$cluster commits through $host" sql "$host" "$cluster" \
        "CREATE TABLE IF NOT EXISTS t (n int PRIMARY KEY); INSERT INTO t VALUES ($rows) ON CONFLICT DO NOTHING"
      await "$cluster answers through $host" sql "$host" "$cluster" "SELECT count(*) FROM t"
      [ "$(cat "$work/said")" = $rows ] || fail "$cluster shows $(cat "$work/said") rows of $rows"
    done
  done
}
are_instances_available() {
  [ "$(rds db2 describe-db-instances --query 'DBInstances[].DBInstanceStatus' | xargs)" = "available available available" ]
}
healthy() { # healthy MESSAGE
  commit
  await "all instances are available" are_instances_available
  await "the service can spare a machine" on db1 borealis maintenance $directory
  await "the service is healthy" on db3 borealis check $directory --min-free 1GB
  echo "service, $SECONDS s: $1"
}
leader() { on db1 borealis machine list $directory | sed -n 's/.*192\.0\.2\.\(.\).* leader.*/db\1/p'; }
has_joined() { [ "$(on db1 borealis machine list $directory | grep -c ' etcd')" = 3 ]; }

(umask 077 && openssl rand -hex 32 >"$work/shared/key")
on db1 borealis certs /root/keys --service --name rds --backup-to /srv/backups --key /srv/key \
  a=192.0.2.1 b=192.0.2.2 c=192.0.2.3 >/dev/null
for machine in a=db1 b=db2 c=db3; do
  cp "$work/db1/root/keys/${machine%=*}.pem" "$work/${machine#*=}/root/own.pem"
  on "${machine#*=}" borealis join /root/own.pem >/dev/null
  on "${machine#*=}" systemctl enable --quiet --now borealis-serve@rds
done
await "all machines have joined" has_joined
await "the API answers" rds db1 describe-db-clusters
for cluster in shop blog; do
  endpoints[$cluster]=$(rds db1 create-db-cluster --db-cluster-identifier $cluster --engine aurora-postgresql \
    --master-username master --master-user-password $password --storage-encrypted --query DBCluster.Endpoint)
done
for instance in shop-1 shop-2 blog-1; do
  rds db3 create-db-instance --db-cluster-identifier ${instance%-*} --db-instance-identifier $instance \
    --engine aurora-postgresql --db-instance-class db.t4g.medium >/dev/null
done
healthy "three fresh hosts run two clusters"

lost=$(leader)
power_off "$lost"
commit
boot "$lost"
healthy "the leader's machine has lost its power, and is back"

on "$(leader)" systemctl kill --kill-whom main --signal KILL borealis-serve@rds
healthy "systemd has restarted a killed service"

for host in db1 db2 db3; do on $host dpkg --install /root/borealis.deb >/dev/null; done
upgrades=()
for host in db1 db2 db3; do
  on $host borealis upgrade $directory --timeout 15min >"$work/upgrade-$host.log" 2>&1 &
  upgrades+=($!)
done
for upgrade in "${upgrades[@]}"; do wait "$upgrade" || fail "an upgrade has failed"; done
for host in db1 db2 db3; do
  outdated=$(on $host sh -c 'ls -l /proc/[0-9]*/exe 2>/dev/null' | grep 'borealis.*(deleted)' || true)
  [ -z "$outdated" ] || fail "$host still runs the replaced program: $outdated"
done
healthy "all machines run a reinstalled package"

for host in db1 db2 db3; do kill -s RTMIN+4 "$(init $host)"; done
for host in db1 db2 db3; do
  await "$host has shut down" test ! -e "/proc/$(init $host || echo none)"
  ended $host
done
for host in db1 db2 db3; do boot $host; done
healthy "all machines were shut down at once, and have booted"
