#!/bin/bash
# sandbox.sh COMMAND...: runs a command as root in namespaces and control groups of its own, with Podman configured.
#
# The command has no route to the outside, and all its processes end with it. WORK names its temporary directory, whose
# logs are kept if it fails. The image's base and Podman's images are cached in .build-image. It needs cgroup v1.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
cache=$root/.build-image
hierarchies=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)

# Prints a child of this process's control group, so that the limits of the caller still apply.
group() {
  echo "/sys/fs/cgroup/$1$(sed -En "s/^[0-9]+:(name=|[^:]*,)?$1(,[^:]*)?://p" /proc/self/cgroup)/${WORK##*/}"
}

isolate() {
  mkdir "$WORK/cgroup"
  mount -t tmpfs tmpfs "$WORK/cgroup"
  for name in "${hierarchies[@]}"; do
    mkdir "$WORK/cgroup/$name"
    mount --bind "$(cat "$WORK/group-$name")" "$WORK/cgroup/$name"
  done
  umount -R /sys
  mount -t sysfs -o ro sysfs /sys
  mount --move "$WORK/cgroup" /sys/fs/cgroup
  for folder in /run /var/lib /var/log /var/cache /dev/shm; do mount -t tmpfs tmpfs $folder; done
  mount --make-rshared /
  hostname node1
  ip link set lo up
}

configure_podman() {
  export CONTAINERS_CONF=$WORK/containers.conf CONTAINERS_STORAGE_CONF=$WORK/storage.conf
  # Only the images are kept between runs.
  mkdir -p "$cache/storage/libpod"
  mount -t tmpfs tmpfs "$cache/storage/libpod"
  cat >"$CONTAINERS_STORAGE_CONF" <<TOML
[storage]
driver = "overlay"
graphroot = "$cache/storage"
runroot = "/run/containers"
TOML
  cat >"$CONTAINERS_CONF" <<TOML
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_config_dir = "/run/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
pull_policy = "never"
volume_path = "$WORK/volumes"
TOML
}

clean_up() {
  local code=$?
  trap '' HUP INT TERM
  if [ -n "${holder:-}" ]; then kill -KILL "$holder" 2>/dev/null || true; fi
  for name in "${hierarchies[@]}"; do
    for _ in $(seq 120); do
      if [ ! -d "$(group "$name")" ] || find "$(group "$name")" -depth -type d -delete 2>/dev/null; then break; fi
      sleep 0.5
    done
  done
  if [ $code != 0 ]; then mv "$WORK/logs" "$WORK.logs" && echo "The logs are kept in $WORK.logs." >&2; fi
  rm -rf --one-file-system "$WORK"
}

if [ $$ = 1 ] && [ "${1:-}" = --inside ]; then
  isolate
  configure_podman
  # This shell stays the first process, and reaps the orphans.
  "${@:2}"
else
  [ -d /sys/fs/cgroup/memory ] || { echo "sandbox.sh: this test needs a machine with cgroup v1" >&2; exit 1; }
  "$root/Modules/Server/Container/check-host.sh"
  mkdir -p "$cache"
  exec 9>"$cache/lock"
  flock 9
  recipe=$(cat "$root"/Modules/Server/Container/{packages,make-base.sh} | sha256sum | cut -c -12)
  base=$cache/base-$recipe.tar
  if [ ! -e "$base" ]; then
    rm -rf "$cache"/base-* "$cache/storage"
    "$root/Modules/Server/Container/make-base.sh" "$base" postgresql-15 librados2 # The tests' build has all traits.
  fi
  recipe=$(sha256sum <"$root/Modules/Server/Container/make-postgresql.sh" | cut -c -12)
  additions=$cache/postgresql-$recipe.tar
  if [ ! -e "$additions" ]; then
    rm -f "$cache"/postgresql-*
    "$root/Modules/Server/Container/make-postgresql.sh" "$additions" 14 15 17 18
  fi
  WORK=$(mktemp -d -t containers-XXXXXX)
  mkdir "$WORK/logs"
  trap clean_up EXIT
  trap "trap '' HUP INT TERM; exit 1" HUP INT TERM
  for name in "${hierarchies[@]}"; do
    mkdir -p "$(group "$name")"
    group "$name" >"$WORK/group-$name"
  done
  for file in cpuset.cpus cpuset.mems; do cat "$(group cpuset)/../$file" >"$(group cpuset)/$file"; done
  (
    for name in "${hierarchies[@]}"; do echo $BASHPID >"$(cat "$WORK/group-$name")/cgroup.procs"; done
    exec env -i PATH="$PATH:/usr/sbin" HOME="$WORK" WORK="$WORK" BASE_ARCHIVE="$base" BOREALIS_TOFU="${BOREALIS_TOFU:-}" \
      BOREALIS_RELEASED_PACKAGE="${BOREALIS_RELEASED_PACKAGE:-}" \
      POSTGRESQL_ARCHIVE="$additions" AWS_EC2_METADATA_DISABLED=true PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 \
      unshare --mount --net --uts --ipc --cgroup --pid --fork --kill-child --mount-proc "$0" --inside "$@" 9>&-
  ) &
  holder=$!
  code=0
  wait $holder || code=$?
  holder=
  exit $code
fi
