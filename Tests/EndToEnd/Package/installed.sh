#!/bin/bash
# installed.sh PACKAGE COMMAND...: installs the Debian package with dpkg, and runs a command that uses it.
#
# Only the command sees the installation, which lies in overlays of a private mount namespace. This needs root.
set -euo pipefail
package=$(realpath "${1:?usage: installed.sh PACKAGE COMMAND...}")
shift
if [ -z "${BOREALIS_OVERLAYS:-}" ]; then
  BOREALIS_OVERLAYS=$(mktemp -d)
  export BOREALIS_OVERLAYS
  trap 'rmdir "$BOREALIS_OVERLAYS"' EXIT
  unshare --mount --propagation private "$0" "$package" "$@"
  exit
fi
mount -t tmpfs none "$BOREALIS_OVERLAYS"
for folder in /usr /etc /var/lib /var/log; do
  layer=$BOREALIS_OVERLAYS/${folder//\//-}
  mkdir -m 755 "$layer" "$layer.work"
  mount -t overlay overlay -o "lowerdir=$folder,upperdir=$layer,workdir=$layer.work" "$folder"
done
unset BOREALIS_OVERLAYS
# The package's scripts may not reload the units of this machine.
if [ -d /run/systemd ]; then mount -t tmpfs none /run/systemd; fi
dpkg --install --no-triggers "$package" >/dev/null
exec "$@"
