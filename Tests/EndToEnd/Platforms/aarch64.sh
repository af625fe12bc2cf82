#!/bin/bash
# aarch64.sh: builds the checkout's last commit for aarch64, and runs it under QEMU's user-mode emulation.
#
# A Swift toolchain has libraries for only one architecture, so this uses the Swift of Debian unstable, whose arm64
# package has them. The emulation shows neither weak memory ordering nor other page sizes.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/Platforms/roots.sh
. "$(dirname "$0")/roots.sh"
builder=$BOREALIS_ROOTS/sid target=$BOREALIS_ROOTS/arm64
libraries=libc6-dev,libstdc++-15-dev,libsqlite3-dev,libfuse3-dev,libpq-dev,libmariadb-dev,libssl-dev
libraries+=,libcurl4-openssl-dev,librados-dev
[ -d "$builder" ] || create "$builder" sid swiftlang,swiftlang-dev,g++,git
[ -d "$target" ] ||
  create "$target" sid "swiftlang,$libraries" --variant=extract --architectures=arm64 --skip=check/qemu
# The packages were only extracted, so these links are missing. The compiler's own headers come from the builder.
ln -sfn usr/lib "$target/lib"
ln -sfn ../libexec/swift/lib/swift "$target/usr/lib/swift"
rm -rf "$target/usr/libexec/swift/lib/clang"
ln -s /usr/libexec/swift/lib/clang "$target/usr/libexec/swift/lib/clang"
prepare "$builder"
share "$builder" "$target" /arm64
check_out "$builder"
install "$(command -v qemu-aarch64-static)" "$builder/usr/bin/qemu"

swift=/arm64/usr/libexec/swift/lib/swift
cat >"$builder/root/aarch64.json" <<JSON
{"version": 1, "target": "aarch64-unknown-linux-gnu", "sdk": "/arm64", "toolchain-bin-dir": "/usr/libexec/swift/bin",
 "extra-cc-flags": ["-fPIC"], "extra-cpp-flags": [],
 "extra-swiftc-flags": ["-sdk", "/arm64", "-resource-dir", "$swift", "-use-ld=lld"]}
JSON
inside "$builder" "BOREALIS_DEMO_BUILD=1 BOREALIS_TARGETS=BorealisMain,BorealisLaboratory,ClusterDemo \
  SWIFT_DETERMINISTIC_HASHING=1 swift build --destination /root/aarch64.json -debug-info-format none \
  --disable-index-store --traits API,Etcd,KeyServices,ModelServices,MySQL,RADOS,Router,S3"
