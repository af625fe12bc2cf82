#!/bin/bash
# client.sh build|run: the program that was written against released versions, as a debug build from outside, with all traits.
#
# SWIFT: the toolchain's command (swift).
set -euo pipefail
cd "$(dirname "$0")/client"
case ${1:?usage: client.sh build|run} in
build)
  unset BOREALIS_TEST_BUILD
  BOREALIS_PATH=$(cd ../../.. && pwd) BOREALIS_TRAITS=1 ${SWIFT:-swift} build -debug-info-format none --disable-index-store
  ;;
run)
  .build/debug/Consumer 2>/dev/null
  .build/debug/Newcomer 2>/dev/null
  ;;
esac
