#!/bin/bash
# runtime-types.sh PROGRAM...: no program asks the Swift runtime for a type that the runtime cannot create.
#
# The optimizer of Swift 6.3.1 can name a function type in its lowered form. The program then crashes when it gets there.
set -euo pipefail
types=$(nm "${@:?usage: runtime-types.sh PROGRAM...}" | awk '$3 ~ /M[Dd]$/ { print $3 }' | "${SWIFT:-swift}" demangle --compact)
count=$(grep -c '^demangling cache variable for type metadata' <<<"$types")
if grep '@callee_' <<<"$types"; then exit 1; fi
echo "None of the $count types is a lowered function type."
