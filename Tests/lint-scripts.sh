#!/bin/bash
# lint-scripts.sh [--format]: checks Python with ruff, shell scripts with shellcheck, and the console's files with Biome.
# It also checks the types of the container image's Python, of the manual's tools and of the tests' tools with mypy.
set -euo pipefail
cd "$(dirname "$0")/.."
Tests/install-dependencies.sh linters

# These scripts are older than the check. Remove a script from the list when you clean it up, and add none.
exempt=(
  Modules/Server/Debian/{link.sh,make.sh}
  Tests/EndToEnd/Capacity/use.py
  Tests/EndToEnd/Ceph/{cluster.sh,proofs.py}
  Tests/EndToEnd/Large/{kills,memory}.py
  Tests/EndToEnd/Machines/{hosts,nodes,regions,run}.py
  Tests/EndToEnd/support/{hosts,relay,sessions}.py
  Tests/EndToEnd/Package/{first-hour,three-hosts}.sh
  Tests/Released/run.sh
  Tests/EndToEnd/Time/rounds.py
  Tests/EndToEnd/mount-stress.sh
)
scripts() {
  find Documentation Modules Plugins Examples Tests -name '.build*' -prune -o -name "$1" -print | sort |
    grep -vxF -f <(printf '%s\n' "${exempt[@]}")
}
mapfile -t python < <(scripts '*.py')
mapfile -t shell < <(scripts '*.sh')
ruff() { .build-tools/bin/ruff "$@" --isolated --no-cache --line-length 120 --target-version py310 "${python[@]}"; }
# The image has the Python of Debian 12.
mypy() { .build-tools/bin/python -m mypy --strict --config-file= --python-version 3.11 --cache-dir .build-tools/cache "$@"; }
biome() { .build-biome/bin/biome "$@" --config-path Tests/biome.json Modules/Server/Console/Web/*.{js,css}; }

if [ "${1:-}" = --format ]; then
  ruff format
  biome format --write
  exit
fi
ruff check --select E,F,W,B,UP,ANN001,ANN2 --ignore E402
ruff format --check
biome check --error-on-warnings
shellcheck .ci/run "${shell[@]}"
mypy Modules/Server/Container/entrypoint
MYPYPATH=Tests/Released mypy Documentation/Tools/*.py
mypy Tests/Testing/Coverage
mypy Tests/Runner --exclude '/test_[^/]*\.py$'
