#!/usr/bin/env bash
# Other people's checks of a file system, on a mount of a volume: fio's checksums, and the parts of stress-ng that an engine
# needs. `make mount-stress` installs both and runs this.
set -euo pipefail
tool=$1
work=$(mktemp -d /tmp/borealis-stress.XXXXXX)
mount=$work/mount
server=

finish() {
  if [ -n "$server" ] && kill -INT "$server" 2>/dev/null; then wait "$server" || true; fi
  if mountpoint -q "$mount"; then fusermount3 -uz "$mount"; fi
  rm -rf "$work"
}
trap finish EXIT

"$tool" format "$work/volume" > "$work/log"
mkdir "$mount"
"$tool" mount "$work/volume" "$mount" >> "$work/log" 2>&1 &
server=$!
for _ in $(seq 300); do
  if mountpoint -q "$mount"; then break; fi
  kill -0 "$server" || { cat "$work/log" >&2; exit 1; }
  sleep 0.1
done
mountpoint -q "$mount"

check() {
  local name=$1
  shift
  echo "$name"
  "$@" > "$work/output" 2>&1 || { cat "$work/output" >&2; echo "FAILED: $name" >&2; exit 1; }
  # stress-ng calls a part that it could not run a success, too.
  if grep -vi "skipped: 0$" "$work/output" | grep -i "skipp\|not implemented" > /dev/null; then
    cat "$work/output" >&2; echo "SKIPPED: $name" >&2; exit 1
  fi
}
check "fio, random writes with checksums" fio --directory="$mount" --name=w --rw=randwrite --bs=8k --size=32m --numjobs=3 \
  --verify=crc32c --verify_fatal=1 --verify_state_save=0 --fsync=200
check "fio, the same with O_DIRECT" fio --directory="$mount" --name=d --rw=randwrite --bs=16k --size=16m --direct=1 \
  --ioengine=libaio --iodepth=8 --verify=crc32c --verify_fatal=1 --verify_state_save=0
rm -f "$mount"/[wd].*
# 33 of the 48 in the class "filesystem" of stress-ng 0.15. Left out are
# - what works on other file systems, or on none: bind-mount binderfs dup eventfd handle procfs
# - what tries things that a volume, or FUSE, does not have: chattr fiemap inode-flags verity xattr
# - what the kernel does by itself, the same for every file system: dnotify fanotify fsize ioprio
for name in access chdir chmod chown dentry dir dirdeep dirmany fallocate fcntl filename flock fpunch fstat getdent hdd io \
  iomix link locka lockf lockofd mknod open rename symlink sync-file touch utime file-ioctl lease copy-file inotify; do
  check "stress-ng --$name" stress-ng --temp-path "$mount" --verify --timeout 2 "--$name" 2
done
left=$(find "$mount" -name '.fuse_hidden*' | wc -l)
if [ "$left" -gt 0 ]; then echo "FAILED: $left unlinked files were left behind" >&2; exit 1; fi
echo "all passed"
