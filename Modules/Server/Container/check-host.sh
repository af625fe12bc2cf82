#!/bin/bash
# check-host.sh [OS_RELEASE]: fails unless this machine runs Debian 12, and can therefore compile programs for the image.
#
# The image stays on Debian 12, because a cluster with the locale en_US.UTF-8 does not start with another version of glibc.
set -euo pipefail
field() { sed -En "s/^$1=\"?([^\"]*)\"?$/\1/p" "$file"; }
file=${1:-/etc/os-release}
if [ "$(field ID) $(field VERSION_ID)" != "debian 12" ]; then
  cat >&2 <<TEXT
error: the image must be built on Debian 12, but this machine runs $(field PRETTY_NAME).
The image is based on Debian 12, because existing clusters depend on its version of glibc. Programs that are compiled
here may not run in it. Run \`make image\` on a machine or a virtual machine with Debian 12, and copy the image with
\`podman save --output borealis.tar localhost/borealis\` there and \`podman load --input borealis.tar\` here.
TEXT
  exit 3
fi
