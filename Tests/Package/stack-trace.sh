#!/bin/bash
# stack-trace.sh: a crash of the installed `borealis` prints the names of its functions, and none of its memory.
set -euo pipefail
folder=$(mktemp -d)
env -u SWIFT_BACKTRACE /usr/bin/borealis up "$folder/orders" --engine sqlite --readers 0 >"$folder/log" 2>&1 &
up=$!
trap 'kill -KILL $up 2>/dev/null || true; cat "$folder/log"; rm -rf "$folder"' EXIT
until grep -qs "Ctrl-C stops it" "$folder/log"; do
  kill -0 $up
  sleep 0.1
done
# The kernel delivers a signal to the thread whose ID it was sent to. This one runs a storage node.
thread=$(grep -l "n0 background" /proc/$up/task/*/comm | sed -n '1s,.*/task/\(.*\)/comm,\1,p' || true)
kill -ILL "$thread"
if wait $up; then exit 1; fi
grep -q "StorageNodeHost\." "$folder/log"
if grep -q "^Registers" "$folder/log"; then exit 1; fi
