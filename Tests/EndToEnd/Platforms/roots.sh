# shellcheck shell=bash
# Functions for scripts that build the checkout in another Debian root. Reading this file starts the calling script again
# in private mount and PID namespaces, with which its mounts and processes end. It needs root.
#
# The roots are created in $BOREALIS_ROOTS. If ROOTS names a folder, they are kept there, and a later run continues.
if [ -z "${BOREALIS_ROOTS:-}" ]; then
  BOREALIS_ROOTS=$(realpath -m "${ROOTS:-$(mktemp -d -p /var/tmp)}")
  export BOREALIS_ROOTS
  [ -n "${ROOTS:-}" ] || trap 'rm -rf --one-file-system "$BOREALIS_ROOTS"' EXIT
  unshare --mount --propagation private --pid --fork --kill-child --mount-proc "$0" "$@"
  exit
fi
checkout=$(cd "$(dirname "$0")/../../.." && pwd)

create() { # create ROOT RELEASE PACKAGES [MMDEBSTRAP_OPTION...]
  local mirror
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" "Label: Debian" | sed -n 1p)
  echo "== Creating a root of Debian $2 in $1."
  rm -rf --one-file-system "$1" "$1.new"
  mkdir -p "$(dirname "$1")"
  # The root reaches the mirror in the same way as this machine.
  apt-config dump | sed -nE '/^Acquire::(Check-|https?::Proxy)/p' >"$1.apt.conf"
  mmdebstrap --quiet --variant=minbase --include="$3" --aptopt="$1.apt.conf" --dpkgopt=force-unsafe-io "${@:4}" \
    "$2" "$1.new" "${mirror:?APT has no Debian mirror; run apt-get update}"
  mv "$1.new" "$1"
}
share() { mkdir -p "$1$3" && mount --bind -o ro "$2" "$1$3"; } # share ROOT FOLDER PATH_IN_ROOT
prepare() {                                                    # prepare ROOT
  mount --bind "$1" "$1"
  for folder in dev proc sys; do mount --rbind "/$folder" "$1/$folder"; done
}
# Checks out the last commit in /root/borealis. SwiftPM fetches its packages there as it does on this machine, which may
# have mirrors of them in local folders.
check_out() { # check_out ROOT
  local key address mirror
  cp -L /etc/ssl/certs/ca-certificates.crt "$1/root/authorities.crt"
  printf '[http]\n\tsslCAInfo = /root/authorities.crt\n' >"$1/root/.gitconfig"
  while read -r key address; do
    git config --file "$1/root/.gitconfig" --add "$key" "$address"
    mirror=${key#url.} && mirror=${mirror%.insteadof}
    if [ -d "$mirror" ] && ! mountpoint -q "$1$mirror"; then share "$1" "$mirror" "$mirror"; fi
  done < <(git config --get-regexp '^url\..*\.insteadof$')
  git init -q "$1/root/borealis"
  git -C "$1/root/borealis" fetch -q "$checkout" HEAD
  git -C "$1/root/borealis" checkout -q --detach FETCH_HEAD
}
inside() { # inside ROOT COMMAND
  local began=$SECONDS
  echo "== $2"
  chroot "$1" env -i HOME=/root PATH=/opt/toolchain/bin:/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
    AWS_EC2_METADATA_DISABLED=true ${CI:+CI=1} sh -ec "if [ -d /root/borealis ]; then cd /root/borealis; fi; $2"
  echo "== That took $((SECONDS - began)) s on Debian $(cat "$1/etc/debian_version")."
}
