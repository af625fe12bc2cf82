#!/bin/sh
# Refuses a rollback after `borealis upgrade finish`. Stops the services before a removal, but not before an upgrade.
set -e
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.6.0; then
  echo "borealis: a rollback leads only to the previous release, so install 0.6.0 instead of $2" >&2
  exit 1
fi
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.7.0; then
  for folder in /var/lib/borealis/* /var/lib/borealis/*/clusters/* /var/lib/borealis/*/volumes/*; do
    if grep -qsE '"format": ?([5-9]|[1-9][0-9])|^version ([5-9]|[1-9][0-9])' "$folder/node.json" "$folder/volume.meta"; then
      echo "borealis: release $2 cannot open $folder, because its format level is above 4" >&2
      exit 1
    fi
  done
fi
# When the installed package refuses a downgrade, dpkg asks this script, and continues unless it also refuses.
if [ "$1" = failed-upgrade ] && dpkg --compare-versions "$2" gt "$3"; then exit 1; fi
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  # The clusters of `borealis serve` keep running without their unit, so they are stopped one by one.
  deb-systemd-invoke stop 'borealis-serve@*.service' || true
  for cluster in /var/lib/borealis/*/clusters/*; do
    if [ -S "$cluster/control.sock" ]; then borealis down "$cluster" || true; fi
  done
  # The hosts stop first, because they need the storage nodes for a graceful shutdown.
  deb-systemd-invoke stop 'borealis@*.service' 'borealis-host@*.service' || true
  deb-systemd-invoke stop 'borealis-machine@*.target' 'borealis-control@*.service' 'borealis-node@*.service' \
    'borealis-etcd@*.service' || true
fi
