#!/bin/bash
# A small Ceph on 127.0.0.1 for tests and trials: one monitor and three OSDs, each on a sparse file of GIB (4) GiB.
# Disks so small crash for want of room before Ceph calls them full: do not fill them beyond three quarters.
#
#   cluster.sh start DIR          makes and starts it; `. DIR/env` then leads Ceph's tools and Borealis there
#   cluster.sh osd DIR N...       starts OSDs again that were killed; DIR/osd.N.pid has the process of each
#   cluster.sh manager DIR        adds a manager, without which Ceph does not report the free space of its pools
#   cluster.sh stop DIR           kills its processes, and removes DIR
#   cluster.sh run COMMAND...     runs a command beside a new one, with CEPH_TEST_DIRECTORY naming its DIR
#
# Pools: `borealis` (three copies), `coded` (erasure-coded, 2+1), `thin` and `thin-coded` (too low a min_size),
# and `zone-a`, `zone-b`, `zone-c` (one copy, on OSD 0, 1
# and 2). The user `borealis` may do what Documentation/Operating/Ceph.md asks for, and no more.
set -euo pipefail
command -v ceph-osd >/dev/null || { echo "Ceph is not installed: run 'make setup-ceph'" >&2; exit 1; }
admin() { CEPH_ARGS="" CEPH_CONF=$dir/ceph.conf timeout 120 "$@"; }
uuid() { cat /proc/sys/kernel/random/uuid; }

configure() {
  local port
  port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  fsid=$(uuid) monitor=v2:127.0.0.1:$port
  cat >"$dir/ceph.conf" <<END
[global]
fsid = $fsid
mon host = $monitor
public addr = 127.0.0.1
cluster addr = 127.0.0.1
ms bind msgr1 = false
keyring = $dir/keyring
run dir = $dir
crash dir = $dir/crash
mon cluster log file = $dir/cluster.log
osd crush chooseleaf type = 0
osd pool default pg autoscale mode = off
mon osd reporter subtree level = osd
mon allow pool size one = true
mon allow pool delete = true
mon data avail crit = 0
paxos propose interval = 0.1
[mon]
mon data = $dir/mon
log file = $dir/\$name.log
pid file = $dir/\$name.pid
mgr initial modules =
[mgr]
keyring = $dir/keyring
mgr data = $dir/mgr
log file = $dir/\$name.log
pid file = $dir/\$name.pid
[osd]
osd data = $dir/osd\$id
log file = $dir/\$name.log
pid file = $dir/\$name.pid
osd heartbeat interval = 1
osd mon report interval = 1
bluestore block size = $((${GIB:-4} << 30))
bluestore cache autotune = false
bluestore cache size = 67108864
END
  echo "export CEPH_CONF='$dir/ceph.conf' CEPH_ARGS='--id borealis' CEPH_TEST_DIRECTORY='$dir'" >"$dir/env"
}

make_keys() {
  local grants="" pool n
  for pool in borealis coded thin thin-coded zone-a zone-b zone-c; do grants+="${grants:+, }allow rwx pool=$pool"; done
  key() { ceph-authtool "$dir/keyring" --gen-key -n "$@"; }
  ceph-authtool --create-keyring "$dir/keyring"
  key mon. --cap mon 'allow *'
  key mgr.a --cap mon 'allow profile mgr' --cap osd 'allow *'
  key client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
  key client.borealis --cap mon 'profile rbd' --cap osd "$grants"
  for n in 0 1 2; do key osd.$n --cap mon 'allow profile osd' --cap mgr 'allow profile osd' --cap osd 'allow *'; done
}

# One client for all commands: each start of the tool `ceph` takes half a second.
make_pools() {
  local zones=(a b c) n
  {
    echo "osd pool create borealis 8"
    echo "osd erasure-code-profile set small k=2 m=1 crush-failure-domain=osd"
    echo "osd pool create coded 2 2 erasure small"
    echo "osd pool set coded allow_ec_overwrites true"
    echo "osd pool set coded min_size 3"
    echo "osd pool create thin 1 1 replicated --size 2"
    echo "osd pool set thin min_size 1"
    echo "osd pool create thin-coded 1 1 erasure small"
    echo "osd pool set thin-coded allow_ec_overwrites true"
    for n in 0 1 2; do
      echo "osd crush rm-device-class osd.$n"
      echo "osd crush set-device-class zone-${zones[n]} osd.$n"
      echo "osd crush rule create-replicated zone-${zones[n]} default osd zone-${zones[n]}"
      echo "osd pool create zone-${zones[n]} 2 2 replicated zone-${zones[n]} --size 1"
    done
  } | admin ceph
  for pool in borealis coded thin thin-coded zone-a zone-b zone-c; do admin rados -p $pool ls; done
}

start() {
  local n id pids=()
  configure
  make_keys
  monmaptool --create --fsid "$fsid" --addv a "$monitor" "$dir/monmap"
  admin ceph-mon -i a --mkfs --monmap "$dir/monmap" --keyring "$dir/keyring"
  admin ceph-mon -i a
  for n in 0 1 2; do
    id=$(uuid)
    admin ceph osd create "$id" $n
    mkdir "$dir/osd$n"
    { admin ceph-osd -i $n --mkfs --osd-uuid "$id" && admin ceph-osd -i $n; } &
    pids+=($!)
  done
  for n in "${pids[@]}"; do wait "$n"; done
  for _ in $(seq 120); do
    if admin ceph osd stat | grep -q ' 3 up'; then break; fi
    sleep 0.5
  done
  make_pools
}

stop() {
  local file process
  [ -f "$dir/ceph.conf" ] && [ -f "$dir/env" ] || { echo "$dir has no Ceph that this script has made" >&2; exit 1; }
  for file in "$dir"/*.pid; do
    process=$(cat "$file" 2>/dev/null) || continue
    # The file of a daemon that was killed may name another process by now.
    grep -qzxF "CEPH_CONF=$dir/ceph.conf" "/proc/$process/environ" 2>/dev/null || continue
    kill -9 "$process"
    while [ -e "/proc/$process/fd/0" ]; do sleep 0.05; done
  done
  rm -rf "$dir"
}

case ${1:-} in
start)
  mkdir "${2:?usage: cluster.sh start DIR}"
  dir=$(realpath "$2")
  trap 'cat "$dir/start.log" >&3; stop' EXIT
  exec 3>&2
  start >"$dir/start.log" 2>&1 </dev/null 3>&-
  trap - EXIT
  ;;
osd)
  dir=$(realpath "${2:?usage: cluster.sh osd DIR N...}")
  for n in "${@:3}"; do
    # The system may take a moment to let go of the disk of one that was killed.
    for _ in 1 2 3 4 5; do
      if admin ceph-osd -i "$n" >>"$dir/start.log" 2>&1 </dev/null; then continue 2; fi
      sleep 1
    done
    tail -40 "$dir/start.log" >&2
    exit 1
  done
  ;;
manager)
  dir=$(realpath "${2:?usage: cluster.sh manager DIR}")
  mkdir -p "$dir/mgr"
  admin ceph-mgr -i a >>"$dir/start.log" 2>&1 </dev/null || { tail -40 "$dir/start.log" >&2; exit 1; }
  ;;
stop)
  dir=$(realpath "${2:?usage: cluster.sh stop DIR}")
  stop
  ;;
run)
  dir=$(mktemp -u "${TMPDIR:-/tmp}/borealis-ceph.XXXXXX")
  "$0" start "$dir"
  trap stop EXIT
  . "$dir/env"
  "${@:2}"
  ;;
*)
  sed -n '2,9s/^# \?//p' "$0" >&2
  exit 64
  ;;
esac
