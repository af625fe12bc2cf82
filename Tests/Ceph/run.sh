#!/bin/bash
# run.sh BUILD: everything that needs a Ceph, with what `make test` has built in the folder BUILD; for `cluster.sh run`.
set -euo pipefail
build=${1:?usage: cluster.sh run run.sh BUILD}
tests=("$build/borealisPackageTests.xctest" --testing-library swift-testing)
# These mostly wait for Ceph, so several run at a time; those that fill it run alone.
SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=6 "${tests[@]}" --filter '^RADOSTests\.' --skip RADOSFullPoolTests
"${tests[@]}" --filter '^RADOSTests\.RADOSFullPoolTests'
"$build/borealis" bench volume --storage rados:borealis --trial
"$(dirname "$0")/proofs.py" "$build/borealis"
