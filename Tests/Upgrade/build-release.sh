#!/bin/bash
# build-release.sh: builds the tool of the last release from the git history, once, and prints the path of the binary.
#
# The binary is kept in $BOREALIS_RELEASE_CACHE (default: .build-released). The build's output goes to standard error.
set -euo pipefail
commit=335734a
root=$(cd "$(dirname "$0")/../.." && pwd)
swift=${SWIFT:-swift}
# The binary links the toolchain's runtime, so each toolchain gets its own.
toolchain=$("$swift" --version 2>&1 | cksum | cut -d' ' -f1)
folder=$(realpath -m "${BOREALIS_RELEASE_CACHE:-$root/.build-released}")/$commit-$toolchain
binary=$folder/borealis

mkdir -p "$folder"
exec 9>"$folder/lock"
flock 9
if [ ! -x "$binary" ]; then
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "build-release.sh: commit $commit is not in this repository; use a full clone (git fetch --unshallow)" >&2
    exit 1
  fi
  # An interrupted build continues from what it has compiled.
  mkdir -p "$folder/source"
  git -C "$root" archive "$commit" | tar -x -C "$folder/source"
  if [ -f "$root/Package.resolved" ]; then cp "$root/Package.resolved" "$folder/source"; fi
  env -u BOREALIS_TEST_BUILD -u BOREALIS_SUITES SWIFT_DETERMINISTIC_HASHING=1 "$swift" build \
    --package-path "$folder/source" -c release --traits Etcd,Router,S3 --product borealis \
    -debug-info-format none --disable-index-store >&2 9>&-
  mv "$folder/source/.build/release/borealis" "$binary"
  rm -rf "$folder/source"
fi
echo "$binary"
