#!/bin/bash
# docc.sh BUILD_DIR [OUTPUT]: builds the API reference of all library products from the modules of an existing build.
#
# It fails on every warning of docc, such as a link that cannot be resolved. OUTPUT receives a static website, and its
# other files are kept. Without OUTPUT, the reference is only checked.
set -euo pipefail
build=${1:?usage: docc.sh BUILD_DIR [OUTPUT]}
root=$(cd "$(dirname "$0")/../.." && pwd)
folder=$(mktemp -d "${TMPDIR:-/tmp}/docc.XXXXXX")
trap 'rm -rf "$folder"' EXIT

echo "Reading the products of Package.swift."
# With BOREALIS_TARGETS, the manifest would omit the library products.
env -u BOREALIS_TARGETS "${SWIFT:-swift}" package --package-path "$root" --scratch-path "$folder/package" dump-package \
  >"$folder/manifest.json"
PYTHONPATH=$root/Tests/Released python3 -B "$root/Documentation/Tools/api_reference.py" \
  "$folder/manifest.json" "$build" "$folder" ${2:+"$2"}
