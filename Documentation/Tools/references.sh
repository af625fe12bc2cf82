#!/bin/bash
# references.sh BUILD_DIR OUTPUT_DIR: writes CLI.md and StatusFields.md into OUTPUT_DIR.
#
# BUILD_DIR contains borealis, built with the trait Router.
set -euo pipefail
[ $# -eq 2 ] || { echo "usage: references.sh BUILD_DIR OUTPUT_DIR" >&2; exit 2; }
generators=$(dirname "$0")/../../Modules/Server/Debian
mkdir -p "$2"
"$generators/manual.py" "$1/borealis" --reference "$2/CLI.md"
"$generators/status_fields.py" >"$2/StatusFields.md"
