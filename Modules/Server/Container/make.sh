#!/bin/bash
# make.sh PACKAGE IMAGE: builds the container image from the Debian package, without a registry.
#
# BASE_ARCHIVE names a root file system of make-base.sh to use instead of a new one.
# IMAGE_POSTGRESQL lists the major versions of PostgreSQL, and IMAGE_PACKAGES further packages. The default version does
# not follow the release of Debian, because an image without a cluster's version cannot start that cluster.
set -euo pipefail
package=${1:?usage: make.sh PACKAGE IMAGE}
image=${2:?usage: make.sh PACKAGE IMAGE}
here=$(dirname "$0")
read -ra versions <<<"${IMAGE_POSTGRESQL:-15}"
read -ra further <<<"${IMAGE_PACKAGES:-}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ -z "${BASE_ARCHIVE:-}" ]; then
  "$here/make-base.sh" "$work/base.tar" "${versions[@]/#/postgresql-}" "${further[@]}"
fi
archive=${BASE_ARCHIVE:-$work/base.tar}
base=localhost/borealis-base:$(stat --format %Y-%s "$archive")
podman image exists "$base" || podman import --quiet "$archive" "$base"

mkdir "$work/context"
cp -r "$here"/{Containerfile,packages,entrypoint} "$work/context"
cp "$package" "$work/context/borealis.deb"
# The OCI format has no health checks.
podman build --format docker --pull=never --network host --build-arg "BASE=$base" \
  --build-arg "POSTGRESQL=${versions[*]}" --build-arg "PACKAGES=${further[*]}" --tag "$image" "$work/context"
