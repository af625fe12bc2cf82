#!/bin/bash
# make.sh BINARY FOLDER: puts the tool into a Debian package, FOLDER/borealis_VERSION_ARCHITECTURE.deb.
#
# BINARY has the runtime of Swift in it (link.sh), so that it runs where no toolchain is. Needs dpkg-dev.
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
chmod 711 "$root/var/lib/borealis" # PostgreSQL's servers, which run as another user, have to get through

strip -o "$root/usr/bin/borealis" "$binary"
chmod 755 "$root/usr/bin/borealis"
cp "$here"/*.service "$here"/*.target "$root/usr/lib/systemd/system/"
cp "$here/../../../LICENSE" "$root/usr/share/doc/borealis/copyright"
"$binary" --generate-completion-script bash >"$root/usr/share/bash-completion/completions/borealis"
"$binary" --generate-completion-script zsh >"$root/usr/share/zsh/vendor-completions/_borealis"
"$binary" --generate-completion-script fish >"$root/usr/share/fish/vendor_completions.d/borealis.fish"
"$here/manual.py" "$binary" "$root/usr/share/man/man1"

# What it links says which libraries it needs, and in which versions.
mkdir "$work/debian"
printf 'Source: borealis\n\nPackage: borealis\nArchitecture: any\n' >"$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps -O "$root/usr/bin/borealis" 2>/dev/null | sed -n 's/^shlibs:Depends=//p')
cat >"$root/DEBIAN/control" <<CONTROL
Package: borealis
Version: $version
Architecture: $architecture
Maintainer: Borealis <borealis@localhost>
Installed-Size: $(du -sk "$root" | cut -f1)
Depends: $libraries, fuse3, iproute2, openssl
Recommends: postgresql, postgresql-client
Suggests: etcd-server
Section: database
Priority: optional
Description: SQL clusters on a replicated log-structured volume
 One writer and up to fifteen readers share a volume with six copies in three
 zones. Runs SQLite in the process, or the PostgreSQL server of the machine.
CONTROL
dpkg-deb --root-owner-group --build -Zxz "$root" "$folder/borealis_${version}_$architecture.deb"
