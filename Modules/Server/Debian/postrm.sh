#!/bin/sh
# Unloads the units. A purge also disables them. It keeps the data in /var/lib/borealis and the keys in /etc/borealis.
set -e
if [ "$1" = purge ]; then
  for link in /etc/systemd/system/multi-user.target.wants/borealis@*.service \
    /etc/systemd/system/multi-user.target.wants/borealis-serve@*.service \
    /etc/systemd/system/multi-user.target.wants/borealis-machine@*.target; do
    # A link that still leads somewhere belongs to a unit of the operator.
    if [ -L "$link" ] && [ ! -e "$link" ]; then rm -f "$link"; fi
  done
  rmdir /etc/borealis/mounts.d /etc/borealis 2>/dev/null || true
fi
if [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi
