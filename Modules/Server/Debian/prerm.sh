#!/bin/sh
# Stops the services before the package is removed, but not before an upgrade.
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  # The hosts stop first, because they need the storage nodes for a graceful shutdown.
  deb-systemd-invoke stop 'borealis@*.service' 'borealis-host@*.service' || true
  deb-systemd-invoke stop 'borealis-machine@*.target' 'borealis-control@*.service' 'borealis-node@*.service' \
    'borealis-etcd@*.service' || true
fi
