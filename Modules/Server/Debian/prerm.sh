#!/bin/sh
# Prepares a rollback to release 0.2.0. Stops the services before the package is removed, but not before an upgrade.
set -e
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.3.0; then
  if grep -qsE '"format": ?([2-9]|1[0-9])' /var/lib/borealis/*.node/node.json; then
    echo "borealis: release $2 cannot run this machine's storage nodes, because their format level is above 1" >&2
    exit 1
  fi
  # The older release has no command for a rolling restart, so this program stays available for the rollback.
  install -D /usr/bin/borealis /usr/lib/borealis/borealis
  echo "borealis: to restart the services with release $2, run '/usr/lib/borealis/borealis upgrade DIRECTORY'"
fi
# Release 0.3.0 has the version 0.3.0+914. Release 0.4.0, which supports level 3, has the version 0.3.0+1104.
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.3.0+915 &&
  grep -qsE '"format": ?([3-9]|1[0-9])' /var/lib/borealis/*.node/node.json; then
  echo "borealis: release $2 cannot run this machine's storage nodes, because their format level is above 2" >&2
  exit 1
fi
if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.5.0 &&
  grep -qsE '"format": ?([4-9]|1[0-9])' /var/lib/borealis/*.node/node.json; then
  echo "borealis: release $2 cannot run this machine's storage nodes, because their format level is above 3" >&2
  exit 1
fi
for option in --enforce-sizes --local-cache --allow-extension --allow-parameter; do
  if [ "$1" = upgrade ] && dpkg --compare-versions "$2" lt 0.6.0 &&
    files=$(grep -lsE "^[^#;]*$option" /etc/borealis/*/environment); then
    echo "borealis: release $2 cannot start a service with $option; first remove that option from $files" >&2
    exit 1
  fi
done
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
