#!/bin/bash
# make-base.sh ARCHIVE [PACKAGE...]: writes a Debian 12 root file system with the image's packages to a tar archive.
#
# It needs no registry. check-host.sh says why the release is fixed.
set -euo pipefail
archive=${1:?usage: make-base.sh ARCHIVE [PACKAGE...]}
shift
packages=$(cat "$(dirname "$0")/packages")
mkdir -p "$(dirname "$archive")"
# A mount namespace keeps the mounts of the installation private. Without root, mmdebstrap creates one itself.
private=()
if [ "$(id -u)" = 0 ]; then private=(unshare --mount); fi
# shellcheck disable=SC2016 # mmdebstrap passes the root directory to each hook as $1.
"${private[@]}" mmdebstrap --variant=apt --format=tar --include="${packages//$'\n'/ } $*" \
  --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
  --dpkgopt='path-include=/usr/share/doc/*/copyright' --dpkgopt='path-include=/usr/share/doc/borealis/*' \
  --setup-hook='mkdir -p "$1/etc/postgresql-common/createcluster.d"' \
  --setup-hook='echo create_main_cluster = false >"$1/etc/postgresql-common/createcluster.d/none.conf"' \
  --customize-hook='cd "$1/etc" && rm -f ssl/private/ssl-cert-snakeoil.key resolv.conf hostname' \
  bookworm "$archive.partial" </dev/null
mv "$archive.partial" "$archive"
