#!/bin/bash
# make.sh BINARY FOLDER [zstd|xz|none]: puts the tool into a Debian package, FOLDER/borealis_VERSION_ARCHITECTURE.deb.
#
# BINARY has the runtime of Swift in it (link.sh), so that it runs where no toolchain is. Needs dpkg-dev.
# The package also contains borealis_access.so and swift-backtrace, which link.sh puts beside BINARY.
set -euo pipefail
binary=$(realpath "${1:?usage: make.sh BINARY FOLDER}")
mkdir -p "${2:?usage: make.sh BINARY FOLDER}"
folder=$(realpath "$2")
here=$(cd "$(dirname "$0")" && pwd)
version=$("$binary" --version)
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/borealis
mkdir -p "$root"/{DEBIAN,usr/bin,usr/lib/systemd/system,usr/share/man/man1,usr/share/doc/borealis,var/lib/borealis} \
  "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
chmod 711 "$root/var/lib/borealis" # Database servers, which run as another user, have to get through

strip --strip-debug -o "$root/usr/bin/borealis" "$binary"
chmod 755 "$root"/usr/bin/*
install -D -s -m 644 "$(dirname "$binary")/borealis_access.so" "$root/usr/lib/borealis/borealis_access.so"
install -D -s "$(dirname "$binary")/swift-backtrace" "$root/usr/libexec/borealis/swift-backtrace"
cp "$here"/*.service "$here"/*.target "$root/usr/lib/systemd/system/"
for script in postinst prerm postrm; do install -m 755 "$here/$script.sh" "$root/DEBIAN/$script"; done
install -D -m 644 "$here/needrestart.conf" "$root/etc/needrestart/conf.d/borealis.conf"
echo /etc/needrestart/conf.d/borealis.conf >"$root/DEBIAN/conffiles"
cp -r "$here/../../../Examples/Monitoring" "$root/usr/share/doc/borealis/monitoring"
cp "$here/../../../LICENSE" "$root/usr/share/doc/borealis/copyright"
cp "$here/../../../Plugins/Frontends/AWSProtocol/Model/NOTICE" "$root/usr/share/doc/borealis/NOTICE"
printf '\nswift-backtrace and the Swift runtime are part of the Swift.org project, under Apache-2.0 with the Runtime Library Exception.\n' \
  >>"$root/usr/share/doc/borealis/NOTICE"
"$binary" --generate-completion-script bash >"$root/usr/share/bash-completion/completions/borealis"
"$binary" --generate-completion-script zsh >"$root/usr/share/zsh/vendor-completions/_borealis"
"$binary" --generate-completion-script fish >"$root/usr/share/fish/vendor_completions.d/borealis.fish"
"$here/manual.py" "$binary" "$root/usr/share/man/man1"
"$here/status_fields.py" >"$root/usr/share/doc/borealis/StatusFields.md"

# What it links says which libraries it needs, and in which versions.
mkdir "$work/debian"
printf 'Source: borealis\n\nPackage: borealis\nArchitecture: any\n' >"$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root"/usr/bin/* 2>/dev/null | sed -n 's/^shlibs:Depends=//p')
cat >"$root/DEBIAN/control" <<CONTROL
Package: borealis
Version: $version
Architecture: $architecture
Maintainer: Borealis <borealis@localhost>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: $libraries, ca-certificates, fuse3, iproute2, libzstd1, locales | locales-all, tzdata
Recommends: postgresql, postgresql-client
Suggests: etcd-server, mariadb-server-core, mariadb-client
Section: database
Priority: optional
Description: self-hosted PostgreSQL, MySQL and SQLite clusters
 Borealis runs database clusters with the architecture of Amazon Aurora. One
 writer and up to 15 read replicas share a log-structured volume that has six
 copies in three zones. It provides automatic failover, point-in-time recovery,
 copy-on-write clones, serverless scaling and global databases. The database
 engine is an installed PostgreSQL, MySQL or MariaDB server, or embedded
 SQLite.
 .
 This package contains the borealis command and its systemd units.
CONTROL
dpkg-deb --root-owner-group --build -Z"${3:-zstd}" "$root" "$folder/borealis_${version}_$architecture.deb"
