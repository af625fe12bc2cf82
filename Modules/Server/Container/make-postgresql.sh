#!/bin/bash
# make-postgresql.sh ARCHIVE VERSION...: writes what Debian 12 lacks of these major versions of PostgreSQL to a tar archive.
#
# The server of Debian 13 is compiled from its source package, which gets security fixes at the same time as the server of
# Debian 12. That matters for upgrades too, because pg_upgrade can fail if its target was released before its source.
# The other servers come from conda-forge.
#
# pgvector is compiled from the source package of Debian 13, so that a major upgrade never leads to an older version of it.
# That source does not compile for PostgreSQL 18, which therefore gets a later pgvector from conda-forge.
set -euo pipefail
shopt -s extglob
: "${2:?usage: make-postgresql.sh ARCHIVE VERSION...}"
here=$(cd "$(dirname "$0")" && pwd)
"$here/check-host.sh"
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

mirror() { apt-get indextargets --format "\$(REPO_URI)" "Label: $1" | sed -n 1p; } # mirror LABEL

update_sources() {
  local main security keys=/usr/share/keyrings/debian-archive-keyring.gpg
  main=$(mirror Debian) security=$(mirror Debian-Security)
  cat >sources.list <<LIST
deb [signed-by=$keys] ${main:?APT has no Debian mirror; run apt-get update} bookworm main
deb-src [signed-by=$keys] $main trixie main
deb-src [signed-by=$keys] ${security:-${main%/}-security} trixie-security main
LIST
  mkdir -p apt/partial
  private_apt apt-get update --error-on=any
}

unpack_source() { # unpack_source PACKAGE
  private_apt apt-get source --download-only "$1"
  mkdir "$1"
  tar -xf "$1"_*.orig.tar.@(bz2|gz|xz) -C "$1" --strip-components 1
}

compile_server() { # compile_server VERSION
  local source=postgresql-$1 package missing=()
  while read -r package; do
    [ "$(dpkg-query --show --showformat "\${db:Status-Status}" "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done <"$here/build-packages"
  if [ ${#missing[@]} != 0 ]; then
    echo "PostgreSQL $1 cannot be compiled. Run \`apt-get install ${missing[*]}\`, or set IMAGE_POSTGRESQL." >&2
    exit 3
  fi
  unpack_source "$source"
  echo "Compiling PostgreSQL $1."
  # The variables of a calling make, such as MAKELEVEL, would break the build.
  local clean=(env -i -C "$source" PATH=/usr/bin)
  "${clean[@]}" ./configure --quiet --prefix="/usr/lib/postgresql/$1" --with-system-tzdata=/usr/share/zoneinfo \
    --with-{gssapi,icu,ldap,libxml,libxslt,lz4,ssl=openssl,uuid=e2fs,zstd} \
    CFLAGS='-O2 -fstack-protector-strong' CPPFLAGS=-D_FORTIFY_SOURCE=2 LDFLAGS='-s -Wl,-z,relro,-z,now'
  "${clean[@]}" make --silent --jobs "$(nproc)" world-bin
  "${clean[@]}" make --silent install-world-bin DESTDIR="$work/root"
  install -D -m 644 "$source/COPYRIGHT" "root/usr/share/doc/$source/copyright"
}

download_server() { # download_server VERSION [PACKAGE...]
  local prefix=/usr/lib/postgresql/$1
  if ! micromamba create -q -y --always-copy -p "$work/root$prefix" --relocate-prefix "$prefix" \
    --override-channels -c conda-forge "postgresql=$1" "${@:2}"; then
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

update_sources
unpack_source pgvector
install -D -m 644 pgvector/LICENSE root/usr/share/doc/pgvector/copyright
for version in "$@"; do
  server=root/usr/lib/postgresql/$version
  if [ -n "$(private_apt apt-cache pkgnames "postgresql-server-dev-$version")" ]; then
    private_apt apt-get download "postgresql-server-dev-$version"
    dpkg-deb --extract "postgresql-server-dev-$version"_*.deb headers
    add_pgvector "headers/usr/include/postgresql/$version" "$server/lib" "root/usr/share/postgresql/$version/extension"
    continue
  fi
  case $version in
  17) compile_server "$version" ;;
  1[3-6]) download_server "$version" ;;
  *) download_server "$version" 'pgvector>=0.8.1' ;;
  esac
  [ -e "$server/lib/vector.so" ] || add_pgvector "$server/include" "$server/lib" "$server/share/extension"
  # Before version 15, the master user can create only trusted extensions.
  if [ "$version" -lt 15 ]; then echo 'trusted = true' >>"$server/share/extension/vector.control"; fi
  rm -rf "${server:?}"/{include,man,share/doc,share/man} "$server"/lib/*.a
done
# Each server from conda-forge has its own copies of libraries such as ICU.
hardlink --quiet --ignore-time root
tar -cf "$archive.partial" --owner=0 --group=0 --mode=go-w -C root usr
mv "$archive.partial" "$archive"
