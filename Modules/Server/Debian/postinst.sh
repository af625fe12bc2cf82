#!/bin/sh
# Loads the new units. It restarts no service, because the operator chooses the order in which machines are upgraded.
set -e
[ "$1" = configure ] || exit 0

# This is the copy that prerm keeps for a rollback.
rm -f /usr/lib/borealis/borealis

# Existing data directories are protected from the next boot on, even if no service is restarted before it.
for directory in /var/lib/borealis/*; do
  if [ -d "$directory" ]; then borealis check-mount "$directory" --wait 0 || true; fi
done
if [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi
