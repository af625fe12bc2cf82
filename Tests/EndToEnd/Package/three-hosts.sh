#!/bin/bash
# three-hosts.sh PACKAGE [ENGINE...]: does what the page Machines says on three fresh Debian hosts, and then takes them away in turn.
#
# The hosts are containers that boot systemd, on a network of their own, with the /etc/hosts that Debian's installer writes.
# Exit code 1 where something is not as the page says. For root; needs debootstrap and systemd-container.
# IMAGE: a folder in which the Debian system is kept from run to run.
set -euo pipefail
package=$(realpath "${1:?usage: three-hosts.sh PACKAGE [ENGINE...]}")
shift
[ "$(id -u)" = 0 ] || { echo "three hosts: containers take root" >&2; exit 1; }
if [ -z "${INSIDE:-}" ]; then
  image=${IMAGE:-$(mktemp -d -p /var/tmp)}
  [ -n "${IMAGE:-}" ] || trap 'rm -rf --one-file-system "$image"' EXIT
  mkdir -p "$image" && chmod 755 "$image"
  echo "making a Debian system in $image"
  [ -x "$image/sbin/init" ] || debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus \
    "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$image" >/dev/null
  # The hosts reach no mirror, so what apt will want waits in its cache.
  cp "$package" "$image/root/borealis.deb"
  chroot "$image" sh -ec 'apt-get update -q; apt-get install -y -q --download-only /root/borealis.deb etcd-server' >/dev/null
  for engine in ${@:-sqlite postgresql}; do
    INSIDE=$image unshare --mount --propagation private --net "$0" "$package" "$engine"
  done
  exit
fi

engine=$1
work=$(mktemp -d -p /var/tmp)
directory=/var/lib/borealis/orders
declare -A booted
fail() { echo "three hosts, $engine: $*" >&2; exit 1; }
init() { pgrep -P "${booted[$1]}" -x systemd; }
on() { local host=$1; shift; nsenter --target "$(init "$host")" --all --root --wd env -i PATH=/usr/sbin:/usr/bin AWS_EC2_METADATA_DISABLED=true "$@"; }
await() { # await WHAT COMMAND...
  local deadline=$((SECONDS + 180))
  until "${@:2}" >"$work/said" 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "waited in vain until $1: $(tail -30 "$work/said")"
    sleep 0.3
  done
}
# Each systemd needs a control group of its own, below this script's, in the hierarchies in which it follows processes.
groups=()
for tree in $(findmnt -nt cgroup2 -o TARGET); do groups+=("$tree$(sed -n 's/^0:://p' /proc/self/cgroup)/hosts-$$"); done
for tree in $(findmnt -nt cgroup -O name=systemd -o TARGET); do groups+=("$tree$(sed -n 's/.*name=systemd://p' /proc/self/cgroup)/hosts-$$"); done
boot() {
  (
    for group in "${groups[@]}"; do mkdir -p "$group/$1" && echo $BASHPID >"$group/$1/cgroup.procs"; done
    SYSTEMD_NSPAWN_LOCK=0 exec systemd-nspawn --quiet --boot --register=no --keep-unit --console=passive --link-journal=no \
      --resolv-conf=off --directory "$work/$1" --machine "$1" --network-namespace-path "/run/netns/$1" --bind /dev/fuse \
      --bind "$work/shared:/srv"
  ) >>"$work/$1.log" 2>&1 &
  booted[$1]=$!
  await "$1 has booted" on "$1" systemctl is-active multi-user.target
}
power_off() { kill -KILL "$(init "$1")"; ended "$1"; }
ended() {
  wait "${booted[$1]}" || true
  unset "booted[$1]"
  for group in "${groups[@]}"; do find "$group/$1" -depth -type d -delete; done
}
end() {
  local code=$?
  for host in "${!booted[@]}"; do
    [ $code = 0 ] || on "$host" journalctl --no-pager -n 12 -u borealis-host@orders -u borealis-node@orders -u borealis-serve@rds || true
    power_off "$host" || true
  done
  rmdir "${groups[@]}" || true
  [ $code = 0 ] || tail -n 3 "$work"/*.log
  rm -rf --one-file-system "$work"
  exit $code
}
trap end EXIT

mkdir "$work/shared"
mount -t tmpfs none /run
ip link add hub type bridge
ip link set hub up
for i in 1 2 3; do
  ip netns add db$i
  ip link add to-db$i type veth peer name eth0 netns db$i
  ip link set to-db$i master hub up
  printf 'address add 192.0.2.%s/24 dev eth0\nlink set eth0 up\nlink set lo up\n' $i | ip -n db$i -batch -
  cp -a "$INSIDE" "$work/db$i"
  echo db$i >"$work/db$i/etc/hostname"
  : >"$work/db$i/etc/machine-id"
  { echo "127.0.0.1 localhost"; for k in 1 2 3; do [ $k = $i ] && echo "127.0.1.1 db$k" || echo "192.0.2.$k db$k"; done; } >"$work/db$i/etc/hosts"
  boot db$i
done

# The commands of the page.
for host in db1 db2 db3; do
  on $host DEBIAN_FRONTEND=noninteractive apt-get install -y -q /root/borealis.deb etcd-server >"$work/said" 2>&1 || fail "$(tail "$work/said")"
done
if [ "$engine" = service ]; then
  . "$(dirname "$0")/service-hosts.sh"
  exit
fi
on db1 borealis certs /root/keys --name orders --engine "$engine" a=db1 b=db2 c=db3 >/dev/null
for machine in a=db1 b=db2 c=db3; do
  cp "$work/db1/root/keys/${machine%=*}.pem" "$work/${machine#*=}/root/own.pem"
  on "${machine#*=}" borealis join /root/own.pem >/dev/null
  on "${machine#*=}" systemctl enable --quiet --now borealis-machine@orders.target
done

# instances HOST: a line for each instance that is available, with its role and its machine.
instances() {
  on "$1" borealis status $directory --json |
    python3 -c 'import json, sys; [print(i["role"], i["host"]) for i in json.load(sys.stdin)["instances"] if i["state"] == "available"]'
}
is_whole() { for host in db1 db2 db3; do [ "$(instances $host | cut -d' ' -f1 | sort | xargs)" = "reader reader writer" ] || return 1; done; }
writer() { instances "$1" | sed -n 's/^writer //p' | tr abc 123 | sed 's/^/db/'; }
sql() { # sql HOST STATEMENT
  if [ "$engine" = sqlite ]; then on "$1" borealis sql --cluster $directory --mode list ".headers off" "$2"; return; fi
  local secrets=$directory/postgresql/orders/secrets
  on "$1" PGPASSWORD="$(on "$1" cat $secrets/superuser-password)" psql -XAtqc "$2" \
    "host=db1,db2,db3 port=5432 user=postgres sslmode=verify-ca sslrootcert=$secrets/ca.crt connect_timeout=10"
}
rows=0
commit() { # commit HOST: adds a row there, and finds all that were added before
  rows=$((rows + 1))
  await "$1 commits" sql "$1" "INSERT INTO t VALUES ($rows) ON CONFLICT DO NOTHING"
  await "$1 reads" sql "$1" "SELECT count(*) FROM t"
  [ "$(cat "$work/said")" = $rows ] || fail "$1 shows $(cat "$work/said") rows of $rows"
}
whole() { await "the cluster is whole" is_whole; for host in db1 db2 db3; do commit $host; done; echo "$engine, $SECONDS s: $1"; }

await "the cluster has begun" is_whole
sql db2 "CREATE TABLE t (n INTEGER PRIMARY KEY)"
whole "three fresh hosts run a cluster"

lost=$(writer db1)
power_off "$lost"
for host in "${!booted[@]}"; do commit "$host"; done
boot "$lost"
whole "the writer's machine has lost its power, and is back"

for service in host node control etcd; do
  on "$(writer db1)" systemctl kill --signal KILL borealis-$service@orders
  whole "systemd has started a killed $service again"
done

for host in db1 db2 db3; do kill -s RTMIN+4 "$(init $host)"; done
for host in db1 db2 db3; do ended $host; done
for host in db1 db2 db3; do boot $host; done
whole "all were shut down, and have booted"
