#!/bin/bash
# make.sh PACKAGE IMAGE: builds the container image from the Debian package, without a registry.
#
# BASE_ARCHIVE names an archive of make-base.sh to reuse, and POSTGRESQL_ARCHIVE one of make-postgresql.sh.
# IMAGE_POSTGRESQL lists the major versions of PostgreSQL, and IMAGE_PACKAGES further packages. Never remove one of the
# default versions, because an image without a cluster's version cannot start that cluster.
set -euo pipefail
package=${1:?usage: make.sh PACKAGE IMAGE}
image=${2:?usage: make.sh PACKAGE IMAGE}
here=$(dirname "$0")
read -ra versions <<<"${IMAGE_POSTGRESQL:-14 15 17 18}"
read -ra further <<<"${IMAGE_PACKAGES:-}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/context"
additions=$work/context/postgresql.tar
if [ -n "${POSTGRESQL_ARCHIVE:-}" ]; then
  cp "$POSTGRESQL_ARCHIVE" "$additions"
else
  "$here/make-postgresql.sh" "$additions" "${versions[@]}"
fi
if [ -z "${BASE_ARCHIVE:-}" ]; then
  servers=()
  for version in "${versions[@]}"; do
    tar -tf "$additions" "usr/lib/postgresql/$version/bin/postgres" &>/dev/null || servers+=("postgresql-$version")
  done
  "$here/make-base.sh" "$work/base.tar" "${servers[@]}" "${further[@]}"
fi
archive=${BASE_ARCHIVE:-$work/base.tar}
base=localhost/borealis-base:$(stat --format %Y-%s "$archive")
podman image exists "$base" || podman import --quiet "$archive" "$base"

cp -r "$here"/{Containerfile,packages,entrypoint} "$work/context"
cp "$package" "$work/context/borealis.deb"
# The OCI format has no health checks.
podman build --format docker --pull=never --network host --build-arg "BASE=$base" \
  --build-arg "POSTGRESQL=${versions[*]}" --build-arg "PACKAGES=${further[*]}" --tag "$image" "$work/context"
