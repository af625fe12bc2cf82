#!/bin/sh
# Loads the new units. It restarts no service, because the operator chooses the order in which machines are upgraded.
set -e
[ "$1" = configure ] || exit 0

# This is the copy that prerm keeps for a rollback.
rm -f /usr/lib/borealis/borealis

# The PostgreSQL clusters of the RDS API use this locale. With the line in locale.gen, upgrades of glibc keep it.
if [ -f /etc/locale.gen ]; then
  grep -q '^en_US.UTF-8 UTF-8' /etc/locale.gen || printf '\nen_US.UTF-8 UTF-8\n' >>/etc/locale.gen
  locale -a | grep -qx en_US.utf8 || localedef -i en_US -f UTF-8 en_US.UTF-8 ||
    echo "borealis: the locale en_US.UTF-8 could not be generated; reinstall the package locales" >&2
fi

# Existing data directories are protected from the next boot on, even if no service is restarted before it.
for directory in /var/lib/borealis/*; do
  if [ -d "$directory" ]; then borealis check-mount "$directory" --wait 0 || true; fi
done
if [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi
