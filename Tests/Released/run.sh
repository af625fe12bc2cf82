#!/bin/bash
# run.sh BINARY: opens the clusters that released versions have made, and holds the command line tool against them.
#
# Exit code 1 where anything that was released no longer works; each difference is told. Needs python3, zstd, psql and PostgreSQL.
# PORT: the first of eleven ports (24700).
set -euo pipefail
binary=$(realpath "${1:?usage: run.sh BINARY}")
here=$(cd "$(dirname "$0")" && pwd)
port=${PORT:-24700}
folder=$(mktemp -d "${TMPDIR:-/tmp}/released.XXXXXX")
chmod 711 "$folder" # PostgreSQL's servers run as another user where this is root
up="" dir=""
made_in=/tmp/borealis-backup-1 # where the clone in backup-1 looks for its backup
end() {
  if [ -n "$up" ] && kill -0 "$up" 2>/dev/null; then kill -TERM "$up"; wait "$up" || true; fi
  if [ "$(readlink $made_in)" = "$folder" ]; then rm $made_in; fi
  rm -rf "$folder"
}
trap end EXIT

fail() { echo "released: $*" >&2; exit 1; }
start() { # start NAME: unpacks the cluster of a released version and runs it
  zstd -qdc --long=30 "$here/$version/$1.tar.zst" | tar xSC "$folder"
  run "$1"
}
run() { # run NAME: runs the cluster in that directory
  dir=$folder/$1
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

for version in 52eb01a; do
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
done

version=backup-1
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

PORT=$port "$here/cli-compat.sh" "$binary"
