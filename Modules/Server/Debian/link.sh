#!/bin/bash
# link.sh BUILD BINARY: links the tool once more from the objects of a release build, with Swift's runtime in it.
#
# BUILD is what `swift build --show-bin-path` says. `swift build --static-swift-stdlib` gives the same, and compiles all for it again.
set -euo pipefail
build=$(realpath "${1:?usage: link.sh BUILD BINARY}")
mkdir -p "$(dirname "${2:?usage: link.sh BUILD BINARY}")"
swiftc=$(dirname "$(realpath "$(command -v "${SWIFT:-swift}")")")/swiftc
# Objects name the libraries that the shared Foundation comes with; the archives need these, too.
foundation=(-lFoundationInternationalization -lFoundationEssentials -lCoreFoundation)
foundation+=(-l_FoundationICU -l_FoundationCShims -l_FoundationCollections -lstdc++)
"$swiftc" -static-stdlib -emit-executable -module-name borealis -o "$2" \
  -Xlinker --defsym -Xlinker main=BorealisCommandLine_main "@$build/borealis.product/Objects.LinkFileList" \
  -lsqlite3 "${foundation[@]}"
