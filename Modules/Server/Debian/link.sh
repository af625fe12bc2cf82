#!/bin/bash
# link.sh BUILD BINARY: relinks borealis as BINARY, with the Swift runtime linked statically.
#
# BUILD is what `swift build --show-bin-path` says. `swift build --static-swift-stdlib` gives the same, and compiles all for it again.
set -euo pipefail
build=$(realpath "${1:?usage: link.sh BUILD BINARY}")
mkdir -p "$(dirname "${2:?usage: link.sh BUILD BINARY}")"
swiftc=$(dirname "$(realpath "$(command -v "${SWIFT:-swift}")")")/swiftc
# Objects name the libraries that the shared Foundation comes with; the archives need these, too.
foundation=(-lFoundationInternationalization -lFoundationEssentials -lCoreFoundation)
foundation+=(-l_FoundationICU -l_FoundationCShims -l_FoundationCollections -lstdc++ -l_CFXMLInterface -lxml2)
traces=$(dirname "$2")/stack_traces.o
"$(dirname "$swiftc")/clang" -O2 -Wall -Werror -fPIC -c -o "$traces" "$(dirname "$0")/stack_traces.c"
cp "$(dirname "$swiftc")/../libexec/swift/linux/swift-backtrace-static" "$(dirname "$2")/swift-backtrace"

[ -x "$build/borealis" ] || { echo "link.sh: $build/borealis is missing; build it with 'make tool'" >&2; exit 1; }
"$swiftc" -static-stdlib -emit-executable -module-name borealis -o "$2" -Xlinker --defsym -Xlinker main=BorealisMain_main \
  "@$build/borealis.product/Objects.LinkFileList" "$traces" -lsqlite3 "${foundation[@]}"
cp "$build/borealis_access.so" "$(dirname "$2")/"
