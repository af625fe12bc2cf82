#!/bin/bash
# stack-trace.sh: a crash of an installed program prints the names of its functions, and none of its memory.
set -euo pipefail
unset SWIFT_BACKTRACE
log=$(mktemp)
load=$(mktemp)
pid=
trap '[ -z "$pid" ] || kill -KILL $pid; cat "$log"; rm "$log" "$load"' EXIT

# Replaying a load of two years with many scalers keeps the program in Swift code for minutes.
{ echo time,processors; seq -f %.0f,1 1800000000 3600 1863072000; } >"$load"
mapfile -t scalers < <(seq -f '--scaler=serverless 0.5-%.0f' 2 128)
# A trace that begins in the C library ends there, because that has no frame pointers. So this can take several attempts.
for seconds in $(seq 20); do
  borealis capacity "$load" "${scalers[@]}" >/dev/null 2>"$log" &
  pid=$!
  sleep "$seconds"
  # The kernel delivers a signal to the thread whose ID it was sent to. This is the one with the most CPU time.
  kill -ILL "$(sed 's/(.*)//' /proc/$pid/task/*/stat | sort -k13,13n | awk 'END { print $1 }')"
  until grep -q "^Backtrace took" "$log"; do
    kill -0 $pid
    sleep 0.1
  done
  # Unlike an illegal instruction, a signal from outside is not raised again after the trace.
  kill -KILL $pid
  wait $pid || pid=
  if grep -q "^Registers" "$log"; then exit 1; fi
  if grep -q " Forecast\." "$log"; then exit 0; fi
done
exit 1
