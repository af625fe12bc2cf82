#!/bin/bash
# engines.sh: runs a PostgreSQL and a MariaDB cluster of the installed package through failovers and `kill -9`.
#
# A client commits numbered rows throughout, and every acknowledged row must exist afterwards, on the writer and on the
# reader. The script needs only the package, the servers and their clients, and runs in a network namespace of its own.
set -euo pipefail
ip link set lo up
work=$(mktemp -d -p /var/tmp)
chmod 711 "$work"
up='' client=''
trap 'kill $client $up 2>/dev/null || true; wait' EXIT

fail() {
  echo "$engine: $*" >&2
  tail -n 30 "$work/$engine.log" >&2
  exit 1
}
await() { # await WHAT COMMAND...
  local deadline=$((SECONDS + 600))
  until "${@:2}" >"$work/output" 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out waiting until $1: $(tail -n 5 "$work/output")"
    sleep 0.3
  done
}
sql() { # sql PORT STATEMENT
  if [ "$engine" = postgresql ]; then
    PGPASSWORD=$(cat "$cluster/postgresql/shop/secrets/superuser-password") psql -XAtq -c "$2" \
      "host=127.0.0.1 port=$1 user=postgres sslmode=verify-full sslrootcert=$cluster/postgresql/shop/secrets/ca.crt"
  else
    MYSQL_PWD=$(cat "$cluster"/*/shop/secrets/superuser-password) mariadb -BN -h 127.0.0.1 -P "$1" -u admin \
      --ssl-verify-server-cert --ssl-ca "$cluster"/*/shop/secrets/ca.crt -e "$2" main
  fi
}
start() { # start OPTION...
  borealis up "$cluster" "$@" >>"$work/$engine.log" 2>&1 &
  up=$!
  await "the cluster accepts clients" sql $writer 'SELECT 1'
}
commit_rows() {
  for ((id = 1; ; id++)); do
    if sql $writer "INSERT INTO orders VALUES ($id)" 2>/dev/null; then echo "$id"; else sleep 0.2; fi
  done >"$work/acknowledged"
}
has_acknowledged() { [ "$(wc -l <"$work/acknowledged")" -ge "$1" ]; }
await_commits() { await "commits continue" has_acknowledged $(($(wc -l <"$work/acknowledged") + 20)); }
has_rows() { # has_rows PORT
  sql "$1" 'SELECT id FROM orders' | sort >"$work/stored" && [ -z "$(comm -23 "$work/expected" "$work/stored")" ] &&
    [ "$(sql "$1" 'SELECT count(*), sum(length(item)) FROM stock' | tr '\t' '|')" = "$rows|$((rows * 32))" ]
}
check() { # check EVENT
  await_commits
  sort "$work/acknowledged" >"$work/expected"
  has_rows $writer || fail "acknowledged rows are missing after $1"
  await "the reader has all rows after $1" has_rows $reader
  echo "$engine: all $(wc -l <"$work/expected") acknowledged rows exist after $1"
}
kill_tree() { # kill_tree PID
  local children child
  kill -STOP "$1" 2>/dev/null || return 0
  children=$(cat /proc/"$1"/task/*/children 2>/dev/null) || true
  for child in $children; do kill_tree "$child"; done
  kill -KILL "$1" 2>/dev/null || true
}

writer=15432 reader=15433 rows=${ROWS:-300000}
for engine in postgresql mariadb; do
  cluster=$work/$engine
  start --name shop --engine $engine --readers 1 --port $writer
  echo "$engine: $(sql $writer 'SELECT version()'), with $(fusermount3 --version)"
  numbers="seq_1_to_$rows"
  if [ $engine = postgresql ]; then numbers="generate_series(1, $rows) seq"; fi
  sql $writer 'CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE stock (id int PRIMARY KEY, item text)'
  sql $writer "INSERT INTO stock SELECT seq, md5(concat(seq)) FROM $numbers"
  : >"$work/acknowledged"
  commit_rows &
  client=$!
  check "the load"

  await "a failover succeeds" borealis failover "$cluster"
  check "a failover"
  borealis chaos "$cluster" kill-writer >/dev/null
  check "a kill of the writer"
  kill_tree $up
  wait $up 2>/dev/null || true
  start
  check "a kill of all processes"

  kill $client
  await "the cluster is healthy" borealis scrub "$cluster"
  borealis down "$cluster" >/dev/null
  wait $up || fail "'borealis up' has ended with the status $?"
  up='' client=''
done
rm -rf "$work"
