#!/bin/bash
# build-release.sh: builds the tool of release 0.6.0 from the git history, once, and prints the path of the binary.
#
# The binary is kept in $BOREALIS_RELEASE_CACHE (default: .build-released). The build's output goes to standard error.
set -euo pipefail
commit=b39eb18c
# These are the traits of the release's package.
traits=API,Etcd,KeyServices,ModelServices,MySQL,Router,S3
root=$(cd "$(dirname "$0")/../../.." && pwd)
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
  # The Makefile exports the current commit, which must not become part of the release's version.
  # A test build optimizes only the storage path, and so compiles faster.
  env -u BOREALIS_SUITES BOREALIS_COMMIT="$(git -C "$root" rev-list --count "$commit").$commit" \
    BOREALIS_TEST_BUILD=1 SWIFT_DETERMINISTIC_HASHING=1 "$swift" build \
    --package-path "$folder/source" --traits $traits --product borealis \
    -debug-info-format none --disable-index-store >&2 9>&-
  "$(command -v cc || echo clang)" -O2 -shared -fPIC -o "$folder/borealis_access.so" \
    "$folder"/source/Plugins/AccessLibrary/*.c -ldl >&2
  mv "$folder/source/.build/debug/borealis" "$binary"
  rm -rf "$folder/source"
fi
echo "$binary"
