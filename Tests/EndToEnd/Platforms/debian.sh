#!/bin/bash
# debian.sh RELEASE [STEP...]: builds, tests and installs the checkout's last commit in fresh roots of a Debian release.
#
# RELEASE is a code name, such as bookworm or trixie. By default, all steps run in this order:
#
#   readme   `make demo` and `make test`, in a root that has only git, make, the Swift toolchain and what that needs
#   mount    the tests of the mount, with the release's libfuse
#   package  `make package`
#   engines  engines.sh, in a second root that has the package and the database servers, and no toolchain
#
# It needs root. If ROOTS names a folder, the roots are kept there, and a later run continues with their builds.
set -euo pipefail
release=${1:?usage: debian.sh RELEASE [STEP...]}
if [ -z "${BOREALIS_ROOTS:-}" ]; then
  BOREALIS_ROOTS=$(realpath -m "${ROOTS:-$(mktemp -d -p /var/tmp)}")
  export BOREALIS_ROOTS
  [ -n "${ROOTS:-}" ] || trap 'rm -rf --one-file-system "$BOREALIS_ROOTS"' EXIT
  # The mounts and all processes end with these namespaces.
  unshare --mount --propagation private --pid --fork --kill-child --mount-proc "$0" "$@"
  exit
fi
checkout=$(cd "$(dirname "$0")/../../.." && pwd)

create() { # create ROOT RELEASE PACKAGES
  local mirror
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" "Label: Debian" | sed -n 1p)
  echo "== Creating a root of Debian $2 in $1."
  rm -rf --one-file-system "$1" "$1.new"
  mkdir -p "$(dirname "$1")"
  # The root reaches the mirror in the same way as this machine.
  apt-config dump | sed -nE '/^Acquire::(Check-|https?::Proxy)/p' >"$1.apt.conf"
  mmdebstrap --quiet --variant=minbase --include="$3" --aptopt="$1.apt.conf" --dpkgopt=force-unsafe-io \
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

shift
[ $# != 0 ] || set -- readme mount package engines
builder=$BOREALIS_ROOTS/$release
toolchain=$(dirname "$(dirname "$(realpath "$(command -v "${SWIFT:-swift}")")")")

# The toolchain links with binutils and the development files of GCC's runtime, and loads these libraries.
needs=git,make,gcc,g++,libc6-dev,libcurl4,libncurses6,libsqlite3-0,libxml2
[ "$release" = bookworm ] || needs=${needs/libcurl4/libcurl4t64},binutils-gold
[ -d "$builder" ] || create "$builder" "$release" "$needs"
prepare "$builder"
share "$builder" "$toolchain" /opt/toolchain
check_out "$builder"

for step in "$@"; do
  case $step in
  readme)
    inside "$builder" 'make demo'
    inside "$builder" 'make test'
    ;;
  mount) inside "$builder" 'make test PART=mount,mount-long' ;;
  package) inside "$builder" 'rm -f .build/package/*.deb; make package' ;;
  engines)
    user=$builder-installed
    create "$user" "$release" apt
    prepare "$user"
    cp "$builder"/root/borealis/.build/package/borealis_*.deb "$user/tmp/borealis.deb"
    cp "$checkout/Tests/EndToEnd/Platforms/engines.sh" "$user/root"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$user/usr/sbin/policy-rc.d"
    inside "$user" 'apt-get update -qq; apt-get install -y -qq /tmp/borealis.deb mariadb-server-core mariadb-client >/dev/null'
    inside "$user" 'unshare --net /root/engines.sh'
    ;;
  *)
    echo "debian.sh: there is no step '$step'" >&2
    exit 1
    ;;
  esac
done
