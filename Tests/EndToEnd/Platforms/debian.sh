#!/bin/bash
# debian.sh RELEASE [STEP...]: builds, tests and installs the checkout's last commit in fresh roots of a Debian release.
#
# RELEASE is a code name, such as bookworm or trixie. By default, all steps run in this order:
#
#   readme   `make demo` and `make test`, in a root that has only git, make, the Swift toolchain and what that needs
#   mount    the tests of the mount, with the release's libfuse
#   package  `make package`
#   engines  engines.sh, in a second root that has the package and the database servers, and no toolchain
set -euo pipefail
release=${1:?usage: debian.sh RELEASE [STEP...]}
# shellcheck source=Tests/EndToEnd/Platforms/roots.sh
. "$(dirname "$0")/roots.sh"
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
