#!/bin/bash
# docc.sh BUILD_DIR [OUTPUT]: builds the API reference from the modules of an existing build.
#
# It fails on every warning of docc, such as a link that cannot be resolved. It also lists the top-level types that the
# catalog assigns to no API group. OUTPUT keeps the archive, which `docc preview` or a web server can show.
set -euo pipefail
build=${1:?usage: docc.sh BUILD_DIR [OUTPUT]}
root=$(cd "$(dirname "$0")/../.." && pwd)
library=$root/Modules/Library/Borealis
folder=$(mktemp -d "${TMPDIR:-/tmp}/docc.XXXXXX")
trap 'rm -rf "$folder"' EXIT
output=${2:-$folder/Borealis.doccarchive}

python3 -B "$root/Tests/Released/swiftbuild.py" "$build" Borealis >"$folder/arguments"
mapfile -t arguments <"$folder/arguments"
# The reference presents the modules that Borealis re-exports as one module, as `import Borealis` does.
modules=$(sed -n 's/^@_exported public import //p' "$library/Borealis.swift" | paste -sd,)
mkdir "$folder/symbols"
swift-symbolgraph-extract -module-name Borealis "${arguments[@]}" "-experimental-allowed-reexported-modules=$modules" \
  -skip-synthesized-members -skip-inherited-docs -module-cache-path "$folder/cache" -output-dir "$folder/symbols"
docc convert "$library/Borealis.docc" --additional-symbol-graph-dir "$folder/symbols" --output-path "$output" \
  --fallback-display-name Borealis --fallback-bundle-identifier Borealis --warnings-as-errors \
  --disable-parameters-and-returns-validation --no-transform-for-static-hosting

python3 - "$output/data/documentation" <<'PYTHON'
import json, pathlib, sys

pages = pathlib.Path(sys.argv[1])
for section in json.loads((pages / "borealis.json").read_text())["topicSections"]:
    if section.get("generated"):
        print("docc: in no API group:", *(one.rpartition("/")[2] for one in section["identifiers"]))
print(f"docc: {len(list(pages.rglob('*.json')))} pages, and all links are resolved")
PYTHON
