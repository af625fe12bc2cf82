#!/bin/bash
# cli-compat.sh BINARY: does the command line tool still do what scripts of its users rely on?
#
# Every command and option that Documentation/Operations.md names, on a SQLite cluster and on a PostgreSQL one, in a temporary folder:
# exit codes, the parts of the output that are parsed, the keys of the JSON. What differs is told on standard error; one line at the end; exit
# code 1 where something is not as it was. Needs python3, psql and PostgreSQL. Environment: PORT (24700: this port and the ten after it are used),
# ENGINES ("sqlite postgresql"), TMPDIR.
binary=$(realpath "${1:?usage: cli-compat.sh BINARY}") || exit 2
port=${PORT:-24700}
folder=$(mktemp -d "${TMPDIR:-/tmp}/cli-compat.XXXXXX")
chmod 711 "$folder" # where this runs as root, PostgreSQL's servers run as another user
checks=0 wrong=0 cluster_pid="" out="" err="" dir=""

end() {
  if [ -n "$cluster_pid" ] && kill -0 "$cluster_pid" 2>/dev/null; then
    kill -TERM "$cluster_pid"
    wait "$cluster_pid"
  fi
  rm -rf "$folder"
}
trap end EXIT
summary() { echo "cli-compat: $checks checks, $wrong wrong, $SECONDS s"; }
trap 'exit 2' INT TERM

say() { # say WHAT: one check has failed
  wrong=$((wrong + 1))
  echo "WRONG $engine: $*" >&2
}
run() { # run CODE ARGUMENT...: the tool, which must exit with CODE; its output is in $out and $err
  local right=$1 code
  shift
  checks=$((checks + 1))
  timeout 120 "$binary" "$@" >"$folder/out" 2>"$folder/err" </dev/null
  code=$?
  out=$(cat "$folder/out") err=$(cat "$folder/err")
  [ "$code" = "$right" ] || say "borealis $* exits with $code, not $right: ${err:0:300}"
}
has() { # has TEXT [WHERE]: the last output holds a text
  checks=$((checks + 1))
  case "${2-$out}" in *"$1"*) ;; *) say "'$1' is missing in: ${2-$out}" ;; esac
}
is() { # is FOUND RIGHT WHAT
  checks=$((checks + 1))
  [ "$1" = "$2" ] || say "$3 is '$1', not '$2'"
}
json() { # json EXPRESSION: true of the last output as x
  checks=$((checks + 1))
  python3 -c 'import json, sys
x = json.loads(sys.argv[1])
sys.exit(0 if eval(sys.argv[2]) else 1)' "$out" "$1" 2>"$folder/json" || say "not so: $1 $(tail -1 "$folder/json") in ${out:0:600}"
}
until_true() { # until_true SECONDS WHAT COMMAND...
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  checks=$((checks + 1))
  while ! "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { say "$what: not in time"; return 1; }
    sleep 0.1
  done
}
sql() { # sql ENDPOINT STATEMENT: the result as CSV without its head
  "$binary" sql --cluster "$dir" --endpoint "$1" --mode csv "$2" 2>"$folder/err" | tail -n +2 | tr -d '\r'
}
up() { # up OPTION...: starts the cluster in $dir
  : >"$folder/up" # what the last one said must not be taken for this one's
  "$binary" up "$dir" "$@" >"$folder/up" 2>&1 &
  cluster_pid=$!
  local deadline=$((SECONDS + 120))
  while ! grep -q "Ctrl-C stops it" "$folder/up"; do
    if [ $SECONDS -ge $deadline ] || ! kill -0 "$cluster_pid" 2>/dev/null; then
      say "'up $*' does not come to run: $(tail -5 "$folder/up")"
      summary
      exit 1
    fi
    sleep 0.1
  done
}
ended() { # ended WHAT: 'up' has ended, and well
  wait "$cluster_pid"
  is "$?" 0 "$1: the exit code of 'up'"
  cluster_pid=""
}
settled() { # every instance is available, in a cluster of $1 instances
  "$binary" status "$dir" --json | python3 -c "import json, sys
i = json.load(sys.stdin)['instances']
sys.exit(0 if len(i) == $1 and all(x['state'] == 'available' for x in i) else 1)"
}
failures() { "$binary" events "$dir" | grep -c "has failed"; }
more_failures() { [ "$(failures)" -gt "$1" ]; }

# What both engines have in common; $1 is the cluster's name, which runs with a writer and a reader.
commands() {
  local name=$1 policy=${2:-aurora}
  run 0 status "$dir"
  for text in "cluster $name" "engine $engine" "instance" "$name-1" "storage node" "endpoint" "leads to"; do has "$text"; done
  run 0 status "$dir" --json
  json "{'identifier','engine','replication','epoch','vdl','groups','instances','nodes','endpoints','failovers'} <= set(x)"
  json "(x['identifier'], x['engine'], x['replication'], x['epoch']) == ('$name', '$engine', '$policy', 1)"
  json "[(i['identifier'], i['role'], i['state'], i['zone'], i['size'], i['tier']) for i in x['instances']] == [('$name-1','writer','available','a','local.small',1), ('$name-2','reader','available','b','local.small',1)]"
  json "{'connections','connectionsMax','commits','queries','memoryBytes'} <= set(x['instances'][0]) and {'lagMilliseconds','lagRecords','readPoint'} <= set(x['instances'][1])"
  json "len(x['nodes']) == 7 and all(n['isRunning'] for n in x['nodes']) and {'identifier','zone','segments','usedBytes','lagRecords'} <= set(x['nodes'][0])"
  json "[(e['name'], e['members']) for e in x['endpoints']] == [('cluster', ['$name-1']), ('reader', ['$name-2'])]"
  timeout -s INT 2 "$binary" status "$dir" --watch >"$folder/out"
  is "$(grep -c "^cluster $name" "$folder/out" | sed 's/^[1-9][0-9]*$/some/')" some "what 'status --watch' shows"

  run 0 sql --cluster "$dir" "CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)"
  run 0 sql --cluster "$dir" "INSERT INTO t VALUES (1, 'tea'), (2, 'milk')"
  until_true 20 "a reader shows what was written" test "$(sql reader 'SELECT count(*) FROM t')" = 2
  is "$(sql reader 'SELECT v FROM t ORDER BY id' | tr '\n' ' ')" "tea milk " "rows as CSV"
  run 1 sql --cluster "$dir" "SELEC 1"
  has "syntax error" "$err"
  run 1 sql --cluster "$dir" --endpoint reader "DELETE FROM t"
  run 1 sql --cluster "$dir" --endpoint nowhere "SELECT 1"
  is "$(echo 'SELECT count(*) FROM t;' | "$binary" sql --cluster "$dir" --mode json | tr -d ' \n' | grep -c ':2}')" 1 "a script from standard input, as JSON"

  run 0 add-reader "$dir" --tier 0 --class local.medium --zone c --name extra
  has "extra takes connections"
  run 1 add-reader "$dir" --name extra
  run 0 modify "$dir" "$name-2" --tier 5 --class local.medium
  run 1 modify "$dir" nobody --tier 5
  run 0 status "$dir" --json
  json "[(i['tier'], i['size'], i['zone']) for i in x['instances'][1:]] == [(5, 'local.medium', 'b'), (0, 'local.medium', 'c')]"

  run 0 endpoint add "$dir" analytics --static-members "$name-2,extra" --type reader
  has "analytics leads to"
  run 0 endpoint list "$dir"
  has "analytics"
  has "custom, reader"
  run 0 endpoint list "$dir" --json
  json "x[2]['name'] == 'analytics' and x[2]['kind'] == 'reader' and x[2]['staticMembers'] == ['$name-2', 'extra'] and sorted(x[2]['members']) == ['$name-2', 'extra'][::(1 if '$name-2' < 'extra' else -1)]"
  run 0 endpoint modify "$dir" analytics --excluded-members extra --type any
  run 0 endpoint list "$dir" --json
  json "x[2]['excludedMembers'] == ['extra'] and x[2]['kind'] == 'any' and sorted(x[2]['members']) == ['$name-1', '$name-2']"
  is "$(sql analytics 'SELECT count(*) FROM t')" 2 "SQL through a custom endpoint"
  run 1 endpoint modify "$dir" nothing --type any
  run 0 endpoint remove "$dir" analytics
  run 1 endpoint remove "$dir" analytics

  run 0 failover "$dir"
  has "failover (planned): $name-1, epoch 1 -> extra, epoch 2"
  has "endpoint moved"
  run 0 failover "$dir" "$name-2"
  has "-> $name-2, epoch 3"
  run 1 failover "$dir" nobody
  run 0 sql --cluster "$dir" "INSERT INTO t VALUES (3, 'sugar')"
  until_true 60 "all instances work after failovers" settled 3
  run 0 chaos "$dir" kill-writer
  has "kill-writer $name-2: done"
  run 0 sql --cluster "$dir" "INSERT INTO t VALUES (4, 'bread')"
  until_true 60 "all instances work after kill-writer" settled 3
  run 0 status "$dir" --json
  json "[f['cause'] for f in x['failovers']] == ['planned', 'planned', 'writerEnded'] and {'oldWriter','newWriter','oldEpoch','newEpoch','failedAt','detectedAt','fencedAt','promotedAt','endpointMovedAt'} <= set(x['failovers'][0])"
  run 0 events "$dir"
  has "failover (writerEnded): $name-2"
  has "last sign of life"
  timeout -s INT 20 "$binary" events "$dir" --follow >"$folder/follow" &
  local follower=$!
  until_true 20 "'events --follow' begins" test -s "$folder/follow"
  for fault in "kill-node n1" "start-node n1"; do run 0 chaos "$dir" $fault; done
  until_true 20 "'events --follow' goes on" grep -q "storage node n1 runs" "$folder/follow"
  kill "$follower" 2>/dev/null
  wait "$follower" 2>/dev/null
  run 1 chaos "$dir" kill
  run 64 chaos "$dir" no-such-fault
  run 1 chaos "$dir" zone-down nowhere
  run 0 remove "$dir" extra
  has "extra was removed"
  run 1 remove "$dir" extra
  until_true 60 "two instances are left" settled 2
  is "$(sql cluster 'SELECT count(*) FROM t')" 4 "rows in the end"
  run 64 up "$dir" # somebody runs it
  has "another process runs the cluster" "$err"
}
# The cluster was stopped: what is kept, and what commands say then.
stopped() {
  run 1 status "$dir"
  has "does not run" "$err"
  run 1 down "$dir"
  run 1 add-reader "$dir"
  out=$(cat "$dir/cluster.json")
  json "x['format'] == 1 and {'identifier','engine','replication','spares','zones','instances','endpoints'} <= set(x) and {'identifier','role','size','tier','zone'} <= set(x['instances'][0])"
  for file in nodes volume.meta volume.id zone-a zone-b zone-c; do is "$(ls -d "$dir/$file" 2>/dev/null)" "$dir/$file" "a file of the cluster"; done
}

if [[ "${ENGINES:-sqlite postgresql}" = *sqlite* ]]; then
  engine=sqlite dir=$folder/shop
  run 64 up
  run 1 up "$folder/wrong" --class nope
  run 1 up "$folder/wrong" --readers 16
  run 1 up "$folder/wrong" --name Wrong
  rm -rf "$folder/wrong"
  up --name shop --engine sqlite --readers 1 --class local.small --replication aurora --spares 1
  commands shop
  for fault in "isolate shop-1" "kill shop-2"; do
    before=$(failures)
    run 0 chaos "$dir" $fault
    until_true 60 "the cluster notices $fault" more_failures "$before"
    until_true 60 "all instances work after $fault" settled 2
  done
  for fault in "zone-down c" "zone-up c"; do run 0 chaos "$dir" $fault; done
  run 0 chaos "$dir" kill-during-commit
  run 1 sql --cluster "$dir" "INSERT INTO t VALUES (5, 'salt')"
  has "whether it was committed is unknown" "$err"
  until_true 60 "all instances work after kill-during-commit" settled 2
  run 0 down "$dir"
  has "was stopped"
  ended down
  stopped
  # One that does not run is started for a statement; and the tables go out and in.
  run 0 sql --cluster "$dir" .dump
  has "CREATE TABLE t"
  up --verbose
  is "$(sql cluster 'SELECT count(*) FROM t WHERE id <= 4')" 4 "rows after the next start"
  kill -TERM "$cluster_pid"
  ended SIGTERM
fi

if [[ "${ENGINES:-sqlite postgresql}" = *postgresql* ]]; then
  engine=postgresql dir=$folder/pg
  up --name pg --engine postgresql --readers 1 --port "$port" --class local.small --spares 1 --forwarding relay
  has 'PGPASSWORD=$(cat '"$dir/postgresql/pg/secrets/superuser-password) psql \"host=127.0.0.1 port=$port user=postgres dbname=postgres sslmode=verify-full sslrootcert=$dir/postgresql/pg/secrets/ca.crt\"" "$(cat "$folder/up")"
  commands pg full-and-tail
  run 0 endpoint add "$dir" any --port $((port + 5))
  has "it listens on 127.0.0.1:$((port + 5))"
  run 0 endpoint list "$dir" --json
  json "[e['address'] for e in x] == ['127.0.0.1:$port', '127.0.0.1:$((port + 1))', '127.0.0.1:$((port + 5))'] and {'accepted','open'} <= set(x[0])"
  run 0 status "$dir" --json
  json "x['certificateAuthority'] == '$dir/postgresql/pg/secrets/ca.crt' and ':' in x['instances'][0]['address']"
  PGPASSWORD=$(cat "$dir/postgresql/pg/secrets/superuser-password") PGSSLROOTCERT=$dir/postgresql/pg/secrets/ca.crt
  export PGPASSWORD PGSSLROOTCERT PGSSLMODE=verify-full PGUSER=postgres PGDATABASE=postgres PGHOST=127.0.0.1
  is "$(psql -XAtp "$port" -c 'SELECT count(*), pg_is_in_recovery() FROM t' 2>&1)" "4|f" "psql on the cluster endpoint"
  is "$(psql -XAtp $((port + 1)) -c 'SELECT pg_is_in_recovery()' 2>&1)" t "psql on the reader endpoint"
  is "$(psql -XAtp $((port + 5)) -c 'SELECT 1' 2>&1)" 1 "psql on a custom endpoint"
  is "$(ls "$dir"/postgresql/pg/pg-1/log 2>/dev/null | wc -l | sed 's/^[1-9][0-9]*$/some/')" some "logs of a server"
  run 0 down "$dir"
  ended down
  stopped
  up --forwarding automatic --verbose
  is "$(psql -XAtp "$port" -c 'SELECT count(*) FROM t' 2>&1)" 4 "rows after the next start, at the same port"
  kill -TERM "$cluster_pid"
  ended SIGTERM
  is "$(grep -c " $folder" /proc/mounts)" 0 "mounts that are left"
fi
summary
[ "$wrong" = 0 ]
