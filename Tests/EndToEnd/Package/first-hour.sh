#!/bin/bash
# first-hour.sh PACKAGE: installs the Debian package, hides the Swift toolchain, and runs the README's first hour with what was installed.
#
# Exit code 1 where something is not as the README says. Takes the package away again. For root, on Debian and what comes from it.
# PORT: the first of ten ports (24800).
set -euo pipefail
package=$(realpath "${1:?usage: first-hour.sh PACKAGE}")
[ "$(id -u)" = 0 ] || { echo "first hour: installing a package takes root" >&2; exit 1; }
if [ -z "${INSIDE:-}" ]; then
  # An earlier rollback has left its copy of the program, which the installation removes.
  install -D /dev/null /usr/lib/borealis/borealis
  apt-get install -y -q "$package" >/dev/null
  trap 'dpkg --purge borealis >/dev/null' EXIT
  # In a mount namespace of its own, so that nobody else misses the toolchain.
  INSIDE=1 unshare --mount --propagation private "$0" "$package"
  exit
fi
if toolchain=$(command -v swift); then
  libraries=$(dirname "$(dirname "$(realpath "$toolchain")")")/lib/swift
  mount -t tmpfs none "$libraries"
  ! swift build --version >/dev/null 2>&1 || { echo "first hour: the toolchain in $libraries is still there" >&2; exit 1; }
fi

port=${PORT:-24800}
folder=$(mktemp -d)
chmod 711 "$folder" # PostgreSQL's servers run as another user
up=""
end() {
  if [ -n "$up" ] && kill -0 "$up" 2>/dev/null; then kill -TERM "$up"; wait "$up" || true; fi
  rm -rf "$folder"
}
trap end EXIT
fail() { echo "first hour: $*" >&2; exit 1; }
start() { # start NAME OPTION…: makes a cluster, and waits until it runs
  dir=$folder/$1
  : >"$folder/up"
  borealis up "$dir" --name "$@" >"$folder/up" 2>&1 &
  up=$!
  for _ in $(seq 1800); do
    if grep -q "Ctrl-C stops it" "$folder/up"; then return; fi
    kill -0 "$up" 2>/dev/null || break
    sleep 0.1
  done
  fail "the cluster '$1' does not come to run: $(tail -5 "$folder/up")"
}
stop() { borealis down "$dir" >/dev/null; wait "$up" || fail "'up' has ended with $?"; up=""; }
is() { [ "$1" = "$2" ] || fail "$3 is '$1', not '$2'"; }

is "$(borealis --version)" "$(dpkg-query -W -f '${Version}' borealis)" "the version"
# Container images tell dpkg to leave out documentation.
is "$(dpkg --verify borealis | grep -v ' /usr/share/doc/' || true)" "" "the list of missing and changed files"
is "$(dpkg -L borealis | grep ^/usr/bin/)" /usr/bin/borealis "the list of programs"
is "$(ls /usr/lib/borealis)" borealis_access.so "the content of /usr/lib/borealis"
for page in borealis borealis-up borealis-sql borealis-endpoint-list; do
  [ -s /usr/share/man/man1/$page.1.gz ] || fail "there is no manual page of $page"
done
for script in bash-completion/completions/borealis zsh/vendor-completions/_borealis fish/vendor_completions.d/borealis.fish; do
  grep -qs add-reader "/usr/share/$script" || fail "/usr/share/$script does not complete the commands"
done
zgrep -q readers /usr/share/man/man1/borealis-up.1.gz || fail "the man page of up does not describe its options"
grep -qs '^ExecStart=/usr/bin/borealis up ' /usr/lib/systemd/system/borealis@.service || fail "no systemd unit starts the installed tool"
grep -qs '^KillMode=process$' /usr/lib/systemd/system/borealis-serve@.service || fail "no systemd unit serves the API"
# It ends with 0 after a misspelt setting, so any word of it counts.
units=(borealis@orders.service borealis-{serve,etcd,node,host,control}@orders.service borealis-machine@orders.target)
said=$(systemd-analyze verify "${units[@]}" 2>&1) && ! grep -q borealis <<<"$said" || fail "systemd does not accept the units: $said"
# By default, systemd repeats a failed start after 100 ms, and gives up for good after five attempts.
for unit in $(dpkg --listfiles borealis | grep '\.service$'); do
  for setting in Unit:StartLimitIntervalSec=0 Unit:Wants=network-online.target 'Service:Restart=(always|on-failure)' 'Service:RestartSec=[1-9]'; do
    sed -n "/^\[${setting%%:*}\]/,/^\[/p" "$unit" | grep -xE "${setting#*:}" >/dev/null || fail "$unit lacks $setting"
  done
done
for script in postinst prerm postrm; do
  dpkg-query --control-show borealis $script | grep systemd >/dev/null || fail "the package has no $script"
done
dpkg-query -W -f '${Depends}' borealis | grep -q ca-certificates || fail "the package does not depend on ca-certificates"
[ "$(LC_ALL=en_US.UTF-8 locale charmap)" = UTF-8 ] || fail "the package has not generated the locale en_US.UTF-8"

start orders --readers 1
lite() { borealis sql --cluster "$dir" --mode list "$1"; }
lite 'CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT)' >/dev/null
lite "INSERT INTO orders (item) VALUES ('tea'), ('coffee')" >/dev/null
borealis failover "$dir" >/dev/null
is "$(lite 'SELECT count(*) FROM orders' | tail -1)" 2 "SQLite's rows after a failover"
stop

start shop --engine postgresql --readers 0 --port "$port"
PGPASSWORD=$(cat "$dir/postgresql/shop/secrets/superuser-password")
export PGPASSWORD PGPORT=$port PGHOST=127.0.0.1 PGUSER=postgres PGDATABASE=postgres PGSSLMODE=verify-full
export PGSSLROOTCERT=$dir/postgresql/shop/secrets/ca.crt
pg() { psql -XAtqc "$1"; }
pg 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id'
borealis add-reader "$dir" >/dev/null
borealis failover "$dir" >/dev/null
is "$(pg "SELECT current_setting('cluster_name') || ' ' || count(*) FROM orders")" "shop-2 1000" "the writer after a failover"
borealis chaos "$dir" kill-writer >/dev/null
is "$(pg 'SELECT count(*) FROM orders')" 1000 "PostgreSQL's rows after a killed writer"
stop

# Debian's installer gives a machine's own name an address of the loopback, which no other machine reaches.
{ cat /etc/hosts; echo "127.0.1.1 first-hour"; } >"$folder/hosts"
mount --bind "$folder/hosts" /etc/hosts
borealis certs "$folder/keys" a=first-hour b=192.0.2.2 c=192.0.2.3 >/dev/null
: >"$folder/up"
borealis node "$folder/node" --listen "first-hour:$((port + 9))" --zone a --bundle "$folder/keys/a.pem" >"$folder/up" 2>&1 &
up=$!
for _ in $(seq 600); do grep -q "Ctrl-C stops it" "$folder/up" && break || sleep 0.1; done
(: <>"/dev/tcp/127.0.0.1/$((port + 9))") || fail "a node on the machine's own name listens on 127.0.1.1 alone: $(cat "$folder/up")"
echo "first hour: the installed package runs both engines, without a toolchain"
