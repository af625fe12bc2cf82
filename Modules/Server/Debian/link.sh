#!/bin/bash
# link.sh BUILD BINARY: relinks borealis as BINARY, and borealis-lab next to it, with the Swift runtime linked statically.
#
# BUILD is what `swift build --show-bin-path` says. `swift build --static-swift-stdlib` gives the same, and compiles all for it again.
set -euo pipefail
build=$(realpath "${1:?usage: link.sh BUILD BINARY}")
mkdir -p "$(dirname "${2:?usage: link.sh BUILD BINARY}")"
swiftc=$(dirname "$(realpath "$(command -v "${SWIFT:-swift}")")")/swiftc
# Objects name the libraries that the shared Foundation comes with; the archives need these, too.
foundation=(-lFoundationInternationalization -lFoundationEssentials -lCoreFoundation)
foundation+=(-l_FoundationICU -l_FoundationCShims -l_FoundationCollections -lstdc++)
traces=$(dirname "$2")/stack_traces.o
"$(dirname "$swiftc")/clang" -O2 -Wall -Werror -fPIC -c -o "$traces" "$(dirname "$0")/stack_traces.c"
cp "$(dirname "$swiftc")/../libexec/swift/linux/swift-backtrace-static" "$(dirname "$2")/swift-backtrace"

link() { # link PRODUCT MODULE OUTPUT
  local objects=$build/$1.product/Objects.LinkFileList
  [ -x "$build/$1" ] || { echo "link.sh: $build/$1 is missing; build it with 'swift build --product $1'" >&2; exit 1; }
  "$swiftc" -static-stdlib -emit-executable -module-name "${1//-/_}" -o "$3" \
    -Xlinker --defsym -Xlinker "main=$2_main" "@$objects" "$traces" -lsqlite3 "${foundation[@]}"
}
link borealis BorealisMain "$2"
link borealis-lab BorealisLaboratory "$(dirname "$2")/borealis-lab"
cp "$build/borealis_access.so" "$(dirname "$2")/"
