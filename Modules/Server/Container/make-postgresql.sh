#!/bin/bash
# make-postgresql.sh ARCHIVE VERSION...: writes what Debian lacks of these major versions of PostgreSQL to a tar archive.
#
# A server that this machine's release of Debian does not have comes from conda-forge. pgvector is compiled from the
# source package of Debian 13, so that all servers have the same version of it across a major upgrade.
set -euo pipefail
: "${2:?usage: make-postgresql.sh ARCHIVE VERSION...}"
archive=$(realpath "$1")
shift
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The machine's own sources may have servers that the image's sources do not have.
private_apt() { # private_apt PROGRAM ARGUMENT...
  "$1" -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Status=/dev/null \
    -o "Dir::State::Lists=$work/apt" -o "Dir::Cache=$work/apt" -o "APT::Sandbox::User=$(id -un)" "${@:2}"
}

download_pgvector() {
  local mirror keys=/usr/share/keyrings/debian-archive-keyring.gpg
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" "Label: Debian" | sed -n 1p)
  : "${mirror:?APT has no Debian mirror; run apt-get update}"
  echo "deb [signed-by=$keys] $mirror $(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release) main" >sources.list
  echo "deb-src [signed-by=$keys] $mirror trixie main" >>sources.list
  mkdir -p apt/partial pgvector
  private_apt apt-get update --error-on=any
  private_apt apt-get source --download-only pgvector
  tar -xf pgvector_*.orig.tar.* -C pgvector --strip-components 1
  install -D -m 644 pgvector/LICENSE root/usr/share/doc/pgvector/copyright
}

add_server() { # add_server VERSION
  local prefix=/usr/lib/postgresql/$1
  if ! micromamba create -q -y --always-copy -p "$work/root$prefix" --relocate-prefix "$prefix" \
    --override-channels -c conda-forge "postgresql=$1"; then
    echo "PostgreSQL $1 could not be installed from conda-forge. Install micromamba, or set IMAGE_POSTGRESQL." >&2
    exit 3
  fi
}

# These are the options of pgvector's Makefile without -march=native. The Makefile needs an installed server and LLVM.
add_pgvector() { # add_pgvector HEADERS LIBRARIES EXTENSIONS
  local release
  release=$(sed -n "s/^default_version = '\(.*\)'/\1/p" pgvector/vector.control)
  mkdir -p "$2" "$3"
  gcc -shared -fPIC -s -O2 -fwrapv -fno-strict-aliasing -fexcess-precision=standard -fstack-protector-strong \
    -ftree-vectorize -fassociative-math -fno-signed-zeros -fno-trapping-math \
    -D_GNU_SOURCE -I "$1/server" -I "$1" -o "$2/vector.so" pgvector/src/*.c -lm
  install -m 644 pgvector/vector.control pgvector/sql/vector--*.sql "$3"
  install -m 644 pgvector/sql/vector.sql "$3/vector--$release.sql"
}

download_pgvector
for version in "$@"; do
  server=root/usr/lib/postgresql/$version
  if [ -n "$(private_apt apt-cache pkgnames "postgresql-server-dev-$version")" ]; then
    private_apt apt-get download "postgresql-server-dev-$version"
    dpkg-deb --extract "postgresql-server-dev-$version"_*.deb headers
    add_pgvector "headers/usr/include/postgresql/$version" "$server/lib" "root/usr/share/postgresql/$version/extension"
  else
    add_server "$version"
    add_pgvector "$server/include" "$server/lib" "$server/share/extension"
    # Before version 15, the master user can create only trusted extensions.
    if [ "$version" -lt 15 ]; then echo 'trusted = true' >>"$server/share/extension/vector.control"; fi
    rm -rf "${server:?}"/{include,man,share/doc,share/man} "$server"/lib/*.a
  fi
done
tar -cf "$archive.partial" --owner=0 --group=0 --mode=go-w -C root usr
mv "$archive.partial" "$archive"
