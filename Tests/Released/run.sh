#!/bin/bash
# run.sh BINARY [SECTION...]: opens the clusters and backups that released versions made.
#
# The sections are clusters-52eb01a, clusters-335734a, clusters-1341bc83, backups and levels. The default is all of them. Different
# sections can run at the same time. The exit code is 1 if anything that was released no longer works. Needs python3, zstd, psql
# and PostgreSQL. The section clusters-1341bc83 also needs root, ip, MySQL 8.4 and the AWS CLI, and levels needs root and ip.
# The stored clusters use the ports with which they were made.
set -euo pipefail
binary=$(realpath "${1:?usage: run.sh BINARY [SECTION...]}")
shift
here=$(cd "$(dirname "$0")" && pwd)
folder=$(mktemp -d "${TMPDIR:-/tmp}/released.XXXXXX")
chmod 711 "$folder" # PostgreSQL's servers run as another user where this is root
up="" dir="" version=""
place=$folder # where clusters are unpacked
others=() # the processes that run beside $up: Regions and storage nodes
made_in=/tmp/borealis-backup-1 # where the clone in backup-1 looks for its backup
end() {
  if [ -n "$up" ] && kill -0 "$up" 2>/dev/null; then kill -TERM "$up"; wait "$up" || true; fi
  for other in "${others[@]}"; do
    if kill -TERM "$other" 2>/dev/null; then wait "$other" || true; fi
  done
  if [ "$(readlink $made_in)" = "$folder" ]; then rm $made_in; fi
  rm -rf "$folder"
}
trap end EXIT

fail() { echo "released: $*" >&2; exit 1; }
unpack() { zstd -qdc --long=30 "$here/$version/$1.tar.zst" | tar xSC "$place"; }
start() { # start NAME: unpacks the cluster of a released version and runs it
  unpack "$1"
  run "$1"
}
run() { # run NAME: runs the cluster in that directory
  dir=$place/$1
  : >"$folder/up" # what the last one said must not be taken for this one's
  "$binary" up "$dir" >"$folder/up" 2>&1 &
  up=$!
  for _ in $(seq 1200); do
    if grep -q "Ctrl-C stops it" "$folder/up"; then return; fi
    kill -0 "$up" 2>/dev/null || break
    sleep 0.1
  done
  fail "the cluster '$1' of $version does not come to run: $(tail -5 "$folder/up")"
}
stop() { "$binary" down "$dir" >/dev/null; wait "$up" || fail "'up' has ended with $?"; up=""; }
is() { [ "$1" = "$2" ] || fail "$version: $3 is '$1', not '$2'"; }
lite() { "$binary" sql --cluster "$dir" --endpoint "$1" --mode csv "$2" | tail -n +2 | tr -d '\r'; }
past() { "$binary" at "$1" "$2" "${@:4}" --mode csv -- "$3" 2>/dev/null | tail -n +2 | tr -d '\r'; }

eventually() { # eventually WHAT RIGHT COMMAND...: waits until the command prints RIGHT
  local deadline=$((SECONDS + 120)) found
  until found=$("${@:3}" 2>&1) && [ "$found" = "$2" ]; do
    [ $SECONDS -lt $deadline ] || fail "$version: $1 is '$found', not '$2'"
    sleep 0.1
  done
}
beside() { # beside ARGUMENT...: runs the tool in the background until stop_others
  "$binary" "$@" >>"$folder/others" 2>&1 &
  others+=($!)
}
stop_others() {
  kill -TERM "${others[@]}"
  for other in "${others[@]}"; do wait "$other" || fail "a process has exited with $?: $(tail -5 "$folder/others")"; done
  others=()
}

clusters-52eb01a() {
  version=52eb01a
  start lite
  for endpoint in cluster reader analytics; do
    is "$(lite $endpoint 'SELECT count(*), sum(id), sum(length(b)) FROM t')" 17144,172431429,419979 "table t at $endpoint"
  done
  is "$(lite cluster "SELECT count(*) > 0 FROM f WHERE f MATCH 'released'")" 1 "the full-text table"
  is "$(lite cluster 'PRAGMA integrity_check')" ok "integrity_check"
  lite cluster 'CREATE TABLE later AS SELECT * FROM t' >/dev/null
  is "$(past "$dir" latest 'SELECT count(*), sum(id) FROM later')" 17144,172431429 "table later in the backup"
  stop

  start pg
  PGPASSWORD=$(cat "$dir"/postgresql/pg/secrets/superuser-password)
  PGPORT=$("$binary" status "$dir" --json |
    python3 -c 'import json, sys; print(json.load(sys.stdin)["endpoints"][0]["address"].split(":")[1])')
  export PGPASSWORD PGPORT PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres
  pg() { psql -XAtqc "$1"; }
  is "$(pg 'SELECT (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(delta) FROM pgbench_history),
    (SELECT count(*) FROM pgbench_history), (SELECT sum(abalance) FROM pgbench_accounts)')" \
    "166986|166986|1000|166986" "pgbench's money"
  is "$(pg "SELECT md5(string_agg(t, '' ORDER BY id)) FROM s")" 70b880b450bbc39abfdd304166b3eec1 "table s"
  pg 'CREATE TABLE later AS SELECT * FROM pgbench_accounts'
  is "$(past "$dir" latest 'SELECT sum(abalance) FROM later')" 166986 "table later in the backup"
  stop
  echo "released: the clusters of $version are whole, and are backed up"
}

totals='SELECT count(*), sum(id), sum(length(b)) FROM t'
write='CREATE TABLE later AS SELECT count(*) AS n FROM t'
written='SELECT n FROM later'
single_machine() { # single_machine NAME TOTALS: a cluster of 335734a with the snapshots small and large
  start "$1"
  for endpoint in cluster reader; do is "$(lite $endpoint "$totals")" "$2" "table t of $1 at $endpoint"; done
  if [ "$1" = lite ]; then
    is "$(lite cluster 'PRAGMA integrity_check')" ok "integrity_check"
    is "$("$binary" status "$dir" --json | grep -o '"size" *: *"serverless' | wc -l)" 2 "the number of serverless instances"
    grep -q io-optimized "$dir/cluster.json" || fail "$version: the storage tier of $1 is lost"
  fi
  lite cluster "$write" >/dev/null
  is "$(past "$dir" snapshot:small "$totals")" 1000,500500,400000 "the snapshot small of $1"
  is "$(past "$dir" snapshot:large "$totals")" "$2" "the snapshot large of $1"
  is "$(past "$dir" latest "$written")" "${2%%,*}" "table later in the backup of $1"
  "$binary" backups verify "$dir" >/dev/null || fail "$version: the backup of $1 is not verified"
  stop
}
primary() { "$binary" global status "$dir" --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["primary"])'; }
regions() {
  unpack regions
  beside up "$folder/eu"
  run us
  is "$(primary)" us "the primary Region"
  is "$(lite cluster "$totals")" 2000,2001000,800000 "table t in us"
  dir=$folder/eu eventually "table t in eu" 2000,2001000,800000 lite reader "$totals"
  lite cluster "$write" >/dev/null
  dir=$folder/eu eventually "table later in eu" 2000 lite reader "$written"
  "$binary" global switchover "$dir" eu >/dev/null || fail "$version: the switchover to eu has failed"
  dir=$folder/eu lite cluster 'UPDATE later SET n = n + 1' >/dev/null
  eventually "table later in us" 2001 lite reader "$written"
  stop
  stop_others
}
nodes() {
  unpack nodes
  beside node "$folder/node-a" --zone a --listen 127.0.0.1:29920
  beside node "$folder/node-b" --zone b --listen 127.0.0.1:29921
  beside node "$folder/node-c" --zone c --listen 127.0.0.1:29922
  run shop
  is "$(lite cluster "$totals")" 3000,4501500,1200000 "table t on the storage nodes"
  is "$(lite cluster 'PRAGMA integrity_check')" ok "integrity_check on the storage nodes"
  lite cluster "$write" >/dev/null
  stop
  run shop
  is "$(lite cluster "$written")" 3000 "table later after a restart"
  stop
  stop_others
}
clusters-335734a() {
  version=335734a
  single_machine lite 60000,2100000000,24000042
  single_machine pg 34286,685725715,13714400
  regions
  nodes
  echo "released: the clusters, snapshots, Regions and storage nodes of $version are intact and accept writes"
}

small=1000,500500,400000
encrypted() {
  start secret
  for endpoint in cluster reader; do
    is "$(lite $endpoint "$totals")" 3000,4501500,1200000 "table t of secret at $endpoint"
  done
  is "$(lite cluster 'PRAGMA integrity_check')" ok "integrity_check"
  is "$("$binary" status "$dir" --json | python3 -c 'import json, sys; s = json.load(sys.stdin)
print(s["formatLevel"], s["replication"], s["security"]["key"], *s["endpoints"][0]["members"])')" \
    "2 single file:$place/fixture.key secret-2" "the format level, the replication, the key and the writer of secret"
  is "$(grep -cE '"(multipleWriters|parallelQuery)" *: *true' "$dir/cluster.json")" 2 "the number of enabled features"
  scan=$("$binary" sql --cluster "$dir" 'PRAGMA parallel_query = force' 'SELECT count(*) FROM t WHERE b = 0' 2>&1)
  [[ $scan = *"pages pruned"* ]] || fail "$version: Parallel Query has not filtered the table: $scan"
  lite cluster "$write" >/dev/null
  is "$(past "$dir" snapshot:small "$totals")" $small "the snapshot small of secret"
  is "$(past "$dir" latest "$written")" 3000 "table later in the backup of secret"
  "$binary" backups verify "$dir" >/dev/null || fail "$version: the backup of secret is not verified"
  stop
}
mysql_cluster() {
  local in_shop=${totals/FROM t/FROM shop.t}
  start my
  for endpoint in cluster reader; do
    is "$(lite $endpoint "$in_shop")" 2000,2001000,800000 "table t of my at $endpoint"
  done
  lite cluster 'CREATE TABLE shop.later AS SELECT count(*) AS n FROM shop.t' >/dev/null
  eventually "table later on the reader of my" 2000 lite reader 'SELECT n FROM shop.later'
  is "$(past "$dir" snapshot:small "$in_shop")" $small "the snapshot small of my"
  "$binary" backups verify "$dir" >/dev/null || fail "$version: the backup of my is not verified"
  stop
}
rds() {
  AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=$place/rds/credentials \
    env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY -u AWS_SESSION_TOKEN -u AWS_PROFILE no_proxy=127.0.0.1 \
    aws --endpoint-url http://127.0.0.1:29935 --region eu-west-1 --output text rds "$@" | tr '\t' ' '
}
master() { PGPASSWORD=fixture-only psql -XAtqw -F, -h "$1" -p 5432 -U master -d shop -c "$2"; }
service() {
  unpack service
  beside serve "$place/rds" --port 29935 --replication single --stop-clusters
  eventually "the instance of the service" "shop-1 shop available" rds describe-db-instances \
    --query 'DBInstances[].[DBInstanceIdentifier, DBClusterIdentifier, DBInstanceStatus]'
  is "$(rds describe-db-clusters --query 'DBClusters[].[DBClusterIdentifier, Endpoint, DatabaseName, MasterUsername,
    DBClusterParameterGroup, TagList[0].Key, TagList[0].Value]')" "shop 127.242.38.1 shop master tuned team orders" "the cluster"
  is "$(rds describe-db-cluster-parameters --db-cluster-parameter-group-name tuned --source user \
    --query 'Parameters[].[ParameterName, ParameterValue]')" "lock_timeout 9000" "the parameter group"
  # The restore runs while the original is examined.
  restored=$(rds restore-db-cluster-from-snapshot --db-cluster-identifier copy --snapshot-identifier small \
    --engine aurora-postgresql --query DBCluster.Endpoint)
  rds create-db-instance --db-cluster-identifier copy --db-instance-identifier copy-1 --engine aurora-postgresql \
    --db-instance-class db.t4g.medium >/dev/null
  eventually "table t of the service" 40000,800020000,16000000 master 127.242.38.1 "$totals"
  is "$(master 127.242.38.1 'SHOW lock_timeout')" 9s "lock_timeout"
  is "$(master 127.242.38.1 "SELECT current_setting('server_version_num')::int / 10000")" 15 "the major version"
  is "$(master 127.242.38.1 "$write; $written")" 40000 "table later of the service"
  eventually "the snapshot small of the service" $small master "$restored" "$totals"
  stop_others
}
# These clusters name the folder in which they were made, and fixed addresses. Private namespaces provide both.
clusters-1341bc83() {
  version=1341bc83
  if [ -z "${RELEASED_IS_ISOLATED:-}" ]; then
    RELEASED_IS_ISOLATED=1 unshare --mount --net --propagation private "$here/run.sh" "$binary" clusters-1341bc83
    return
  fi
  ip link set lo up
  place=/var/lib/borealis-released
  mkdir -p $place
  mount --bind "$folder" $place
  encrypted
  mysql_cluster
  service
  echo "released: the encrypted cluster, the MySQL cluster and the service of $version are intact and accept writes"
}

finished() { # finished VERSION NAME [SNAPSHOT]: raises a cluster to the highest format level, and moves rows within their pages
  version=$1
  start "$2"
  local before after snapshot=${3:-small}
  before=$(past "$dir" "snapshot:$snapshot" "$totals")
  lite cluster "CREATE TABLE moved AS SELECT id, id || '$(printf %060d 0)' || random() AS b FROM t ORDER BY id LIMIT 1000" >/dev/null
  [[ $("$binary" upgrade finish "$dir") = *"format level 5"* ]] || fail "$version: the level of $2 was not raised"
  stop
  run "$2"
  for remainder in 0 1 2; do
    lite cluster "DELETE FROM moved WHERE id % 40 = $remainder" >/dev/null
    lite cluster "UPDATE moved SET b = b || b WHERE id % 40 = 2$remainder" >/dev/null
    if [ "$2" = pg ]; then
      for statement in 'VACUUM moved' CHECKPOINT; do lite cluster "$statement" >/dev/null; done
    fi
  done
  local rows='SELECT id, b FROM moved ORDER BY id'
  after=$(lite cluster "$rows" | cksum)
  is "$(past "$dir" latest "$rows" | cksum)" "$after" "table moved in the backup of $2"
  stop
  run "$2"
  is "$(lite cluster "$rows" | cksum)" "$after" "table moved of $2 after a restart"
  is "$(past "$dir" "snapshot:$snapshot" "$totals")" "$before" "the snapshot $snapshot of $2"
  "$binary" backups verify "$dir" >/dev/null || fail "$version: the backup of $2 is not verified"
  stop
  rm -rf "${folder:?}"/*
}
levels() {
  if [ -z "${RELEASED_IS_ISOLATED:-}" ]; then
    RELEASED_IS_ISOLATED=1 unshare --mount --net --propagation private "$here/run.sh" "$binary" levels
    return
  fi
  ip link set lo up
  place=/var/lib/borealis-released
  mkdir -p $place
  mount --bind "$folder" $place
  finished 335734a pg
  finished 1341bc83 secret
  finished 6bff8be8 packs
  # PostgreSQL 15.20 has written this cluster, which an earlier server on this machine would damage.
  PATH=$PATH:/opt/borealis-tests/postgresql-extensions/bin finished 6bff8be8 pg
  finished d8bf3f08 pg moved
  echo "released: clusters of the format levels 1 to 4 work at the highest level"
}

backups() {
  version="backup-1"
  zstd -qdc --long=30 "$here/$version/backup.tar.zst" | tar xSC "$folder"
  ln -sfn "$folder" $made_in
  rows='SELECT count(*), sum(id * v) FROM t'
  for backup in lite=2026-12-25T20:20:18.076Z pg=2026-12-25T20:20:22.910Z; do
    name=${backup%=*}
    is "$(past "$folder/place" snapshot:first "$rows" --backup "$name")" 3000,27018025 "the snapshot of $name"
    is "$(past "$folder/place" "${backup#*=}" "$rows" --backup "$name")" 3000,28519525 "$name before its backtrack"
    "$binary" backups verify "$folder/place" --backup "$name" >/dev/null || fail "$version: $name is not verified"
    "$binary" restore "$folder/place" "$folder/$name-restored" --backup "$name" >/dev/null
    run "$name-restored"
    is "$(lite cluster "$rows")" 2700,25658985 "the restore of $name"
    stop
  done
  run clone
  is "$(lite cluster "$rows")" 2900,25247392 "the clone"
  stop
  echo "released: the backups of $version are restored"
}

[ $# -gt 0 ] || set -- clusters-52eb01a clusters-335734a clusters-1341bc83 backups levels
for section; do
  case $section in
  clusters-52eb01a | clusters-335734a | clusters-1341bc83 | backups | levels) "$section" ;;
  *) fail "there is no section '$section'; use clusters-52eb01a, clusters-335734a, clusters-1341bc83, backups or levels" ;;
  esac
  # The releases use the same names for their clusters, and the next section sets its own connection parameters.
  rm -rf "${folder:?}"/*
  unset PGPASSWORD PGPORT PGHOST PGUSER PGDATABASE
done
