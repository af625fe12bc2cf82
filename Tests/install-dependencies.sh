#!/bin/bash
# install-dependencies.sh GROUP...: installs the missing programs and headers of each group.
#
#   sqlite    the SQLite header, which is all that the library and the demo need
#   server    the headers for the command line tool, PostgreSQL, and the programs that the tests call
#   rados     the librados header
#   ceph      the Ceph daemons            etcd       the etcd server and client
#   minio     an S3 server                linters    ruff, mypy, shellcheck and Biome
#   package   the Debian package tools    hosts      the tools that boot containers with systemd
#   nftables  the packet filter           stress     fio and stress-ng
#   mysql     MySQL 8.4                   mysql80    MySQL 8.0
#   mysql9    MySQL 9.6, where Borealis does not look unless a test asks for it
#   mariadb   the MariaDB server and client
#   ceph-manager  the Ceph daemon that reports free space
#   btrfs     the tools of a file system whose quotas `df` does not show
#   sysbench  the load generator of the MySQL benchmarks
#   keepalived  the virtual router of a service's clients
#   patroni   the baseline of the failover benchmark, and the source of a standby cluster
#   aws       the AWS CLI, boto3, psycopg, asyncpg and PyMySQL
#   opentofu  OpenTofu and the AWS provider, unless BOREALIS_TOFU has them
#   chromium  a headless browser          prometheus  Prometheus and promtool
#   key-services  moto and Vault           pgaudit    the audit extension of the installed PostgreSQL
#   mariadb-audit  the audit plugin of MariaDB, which is part of its full server package
#   mysql-clients  PyMySQL, SQLAlchemy and a JDBC driver
#   pgjdbc     the JDBC driver of PostgreSQL
#   driver-suites  the test suites of psycopg and asyncpg
#   postgresql-suites  the regression and isolation suites of the installed PostgreSQL 15
#   plpython  PL/Python for the installed PostgreSQL, which the extension aws_ml needs
#   extensions  pg_cron, pg_partman and wal2json for PostgreSQL 15
#   postgis   PostGIS for PostgreSQL 15
#   postgresql17  PostgreSQL 16 and two minor versions of PostgreSQL 17, for patches and upgrades
#   postgresql-versions  one server of each supported major version, with its headers
#   postgresql-extensions  a separate PostgreSQL 15 with eight packaged extensions
#   image     mmdebstrap, Podman, and what compiles PostgreSQL
#   compose   Docker Compose
#   headers   the system headers of Debian 13 for amd64 and arm64, which are only unpacked
#   zig       a C compiler that has the system headers of macOS
#   guest     the tools that boot an emulated machine with systemd and cgroup v2
#   roots     mmdebstrap, which creates the root file system of another Debian release
#   helm      Helm and the schemas of Kubernetes
#   kubernetes  the programs of a Kubernetes node and its control plane, with CoreDNS
#
# Debian packages are installed only as root; other users, and systems without apt-get, are told what is missing. No
# service is started or enabled, and the services that were enabled before remain so. A library that is too old is
# reported with its minimum version, which the project's header for that library states.
# The exit code is 3 if a program from conda-forge cannot be installed on this machine, and 1 for other failures.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
PATH=$PATH:/usr/sbin:/sbin
python_linters=(ruff==0.17.8 mypy==2.5.0)
biome_version=2.4.10
aws_clients=(awscli==1.45.11 boto3==1.43.11 'psycopg[binary]==3.2.10' asyncpg==0.30.0 PyMySQL==1.1.2)
moto='moto[server]==5.2.7'
opentofu=(opentofu=1.11.5 terraform-provider-aws=6.46.0)
kubernetes=(kubernetes-{server,node,client}"=1.34.3" etcd coredns)
debian_keys=/usr/share/keyrings/debian-archive-keyring.gpg
packages=()
# What each missing package provides, for systems whose packages have other names.
missing=()
# The project's headers that could not be checked, because they include a header that is missing.
unchecked=()

has() { command -v "$1" >/dev/null; }
program() { has "$1" || { packages+=("$2") && missing+=("$2:the program $1"); }; } # program NAME PACKAGE

# Preprocesses one of the project's headers, and ends the script if that rejects the version of its library.
is_usable() { # is_usable HEADER
  local compiler errors
  compiler=$(dirname "$(realpath "$(command -v "${SWIFT:-swift}" || echo /)")")/clang
  [ -x "$compiler" ] || compiler=$(command -v cc || command -v clang) || {
    echo "Swift 6.3 is missing. Install it from swift.org, and put 'swift' on the PATH." >&2
    exit 1
  }
  # The command is built with the trait Etcd, for which Package.swift defines this macro.
  errors=$(LC_ALL=C "$compiler" -DBOREALIS_ETCD -E -x c -o /dev/null "$root/Plugins/$1" 2>&1) && return
  errors=$(sed -n 's/.*error: \(#error \)\{0,1\}"\(Borealis needs .*\)"$/\2/p' <<<"$errors")
  [ -n "$errors" ] || return 1
  echo "$errors. This system has an older version; Documentation/Start/Install.md lists suitable systems." >&2
  exit 1
}
library() { # library NAME PACKAGE HEADER
  is_usable "$3" || { packages+=("$2") && missing+=("$2:$1, with its headers") && unchecked+=("$3"); }
}
wants() { [[ " ${packages[*]} " == *" $1 "* ]]; }
want_sqlite() {
  library SQLite libsqlite3-dev ComputeEngine/SQLite/C/shim.h
  # The build works without pkg-config, but SwiftPM then warns that SQLite is missing.
  if wants libsqlite3-dev; then program pkg-config pkg-config; fi
}

# Prints the links that start a service at boot, under systemd or SysV init. The login prompts do not count.
boot_links() {
  local link
  for link in /etc/systemd/system/*.{wants,requires}/* /etc/rc[2-5S].d/S[0-9][0-9]*; do
    if [ -L "$link" ] && [[ $link != */getty@* ]]; then echo "$link"; fi
  done
}

# Debian enables a service when it installs one, also as a dependency. This disables those that had no link before.
disable_new_services() { # disable_new_services EARLIER_LINKS
  local link name
  boot_links | while read -r link; do
    name=${link##*/}
    name=${name#S[0-9][0-9]}
    if grep -qxF -- "${name%.service}" < <(sed -E 's,.*/(S[0-9]{2})?,,; s,\.service$,,' <<<"$1"); then continue; fi
    case $link in
    /etc/rc*) mv "$link" "${link%/*}/K${link##*.d/S}" ;; # Without any link, an upgrade would enable it again.
    *) rm "$link" ;;
    esac
  done
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
}

# This runs in a subshell, whose trap also cleans up after a failed or interrupted installation.
install_without_services() (
  policy=/usr/sbin/policy-rc.d
  earlier=$(boot_links)
  restore=:
  trap 'set +e; eval "$restore"; disable_new_services "$earlier"' EXIT
  trap 'exit 1' HUP INT TERM
  # Debian starts a service when it installs one, unless the policy answers 101, as it does in most containers.
  answer=0
  $policy --quiet borealis-tests start &>/dev/null || answer=$?
  if [ $answer != 101 ]; then
    if [ -e $policy ] || [ -L $policy ]; then
      mv $policy $policy.before-borealis
      restore="mv -f $policy.before-borealis $policy"
    else
      restore="rm -f $policy"
    fi
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod 755 $policy
  fi
  export DEBIAN_FRONTEND=noninteractive
  apt-get update -q
  if wants postgresql; then
    # Borealis needs the programs of PostgreSQL, but not the default cluster that Debian would create.
    apt-get install -y -q --no-install-recommends postgresql-common
    echo "create_main_cluster = false" >>/etc/postgresql-common/createcluster.conf
  fi
  apt-get install -y -q --no-install-recommends "${packages[@]}"
)

install_packages() {
  if [ ${#packages[@]} = 0 ] || [ "$(uname)" = Darwin ]; then return; fi
  if ! has apt-get; then
    echo "The following is missing. Install it with this system's package manager, and then try again." >&2
    printf '%s\n' "${packages[@]}" | sort -u | while read -r package; do
      what=$(printf '%s\n' "${missing[@]}" | sed -n "s/^$package://p" | sed -n 1p)
      echo "  ${what:-$package} (Debian's package is $package)" >&2
    done
    exit 1
  fi
  if [ "$(id -u)" != 0 ]; then
    echo "Some packages are missing. Run 'sudo apt-get install ${packages[*]}', and then try again." >&2
    echo "That command starts and enables any services in these packages. Borealis needs none of them to run." >&2
    exit 1
  fi
  install_without_services
  for header in "${unchecked[@]}"; do
    is_usable "$header" || {
      echo "The C compiler cannot read Plugins/$header, although its library is installed. Check the toolchain." >&2
      exit 1
    }
  done
  packages=() missing=() unchecked=()
}

# The PostgreSQL clusters of the RDS API use this locale. The build does not need it, so other users only get a note.
install_locale() {
  if [ "$(LC_ALL=en_US.UTF-8 locale charmap)" = UTF-8 ]; then return; fi 2>/dev/null
  if ! has apt-get; then
    echo "The RDS API needs the locale en_US.UTF-8. Install it with this system's package manager." >&2
    return
  fi
  if [ "$(id -u)" != 0 ]; then
    echo "The RDS API needs a locale. Add 'en_US.UTF-8 UTF-8' to /etc/locale.gen, and run 'sudo locale-gen'." >&2
    return
  fi
  [ -e /usr/share/i18n/locales/en_US ] || packages+=(locales)
  install_packages
  grep -qs '^en_US.UTF-8 UTF-8' /etc/locale.gen || printf '\nen_US.UTF-8 UTF-8\n' >>/etc/locale.gen
  localedef -i en_US -f UTF-8 en_US.UTF-8
}

# Debian has no S3 server, so MinIO comes from conda-forge.
install_minio() {
  if [ -x "$root/.build-s3/bin/minio" ] || has minio; then return; fi
  local conda
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
    echo "MinIO is missing. Put 'minio' on the PATH, or install micromamba." >&2
    exit 3
  fi
  rm -rf "$root/.build-s3"
  if ! "$conda" create -q -y -p "$root/.build-s3" --override-channels -c conda-forge minio-server; then
    echo "MinIO could not be installed from conda-forge. Put 'minio' on the PATH." >&2
    exit 3
  fi
}

# Debian has no MySQL, so it comes from conda-forge. As root, the servers run under a user ID of their own, which may
# be unable to enter the checkout.
install_mysql() { # install_mysql SERIES [PARENT]
  local prefix=$root/.build-mysql-$1 server conda
  if [ "$(id -u)" = 0 ]; then prefix=${2:-/opt}/mysql-$1; fi
  for server in "$(command -v mysqld)" {"$prefix"/bin,/usr/sbin,/usr/libexec,/{opt,usr/local}/mysql*/bin}/mysqld; do
    if [ -x "$server" ] && [[ $("$server" --no-defaults --version 2>/dev/null) == *" Ver $1."* ]]; then return; fi
  done
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
    echo "MySQL $1 is missing. Put its 'mysqld' on the PATH, or install micromamba." >&2
    exit 3
  fi
  local wanted=("mysql-server=$1" "mysql-client=$1")
  if ! (umask 022 && "$conda" create -q -y -p "$prefix" --override-channels -c conda-forge "${wanted[@]}"); then
    echo "MySQL $1 could not be installed from conda-forge. Put its 'mysqld' on the PATH." >&2
    exit 3
  fi
}

# Debian 12 has one version of PostgreSQL. These lie where Borealis does not look unless a test asks for them.
install_postgresql() { # install_postgresql VERSION
  local prefix=$root/.build-postgresql-$1 conda
  if [ "$(id -u)" = 0 ]; then prefix=/opt/borealis-tests/postgresql-$1; fi
  if [ -x "$prefix/bin/pg_upgrade" ]; then return; fi
  rm -rf "$prefix"
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda) ||
    ! (umask 022 && "$conda" create -q -y -p "$prefix" --override-channels -c conda-forge "postgresql=$1"); then
    echo "PostgreSQL $1 could not be installed from conda-forge. Install micromamba, and then try again." >&2
    exit 3
  fi
}

# The packages are unpacked with a server of their own. If they were installed, the other tests would find them.
install_postgresql_extensions() (
  local prefix=$root/.build-postgresql-extensions package
  local wanted=(postgresql{,-client}-15)
  wanted+=(postgresql-15-{hypopg,partman,pgaudit,pgauditlogtofile,pgextwlist,plpgsql-check,repack,set-user})
  if [ "$(id -u)" = 0 ]; then prefix=/opt/borealis-tests/postgresql-extensions; fi
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "${wanted[*]}" ]; then return; fi
  if [ "$(id -u)" = 0 ]; then apt-get update -q; fi
  umask 022
  rm -rf "$prefix"
  mkdir -p "$prefix"
  cd "$prefix"
  apt-get download -q "${wanted[@]}"
  for package in *.deb; do dpkg-deb --extract "$package" .; done
  rm ./*.deb
  ln -s usr/lib/postgresql/15/bin bin
  echo "${wanted[*]}" >installed
)

install_python_linters() {
  local prefix=$root/.build-tools
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "${python_linters[*]}" ]; then return; fi
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
  install_packages
  python3 -m venv --clear "$prefix"
  "$prefix/bin/pip" install -q --disable-pip-version-check "${python_linters[@]}"
  echo "${python_linters[*]}" >"$prefix/installed"
}

install_biome() {
  local prefix=$root/.build-biome conda
  if [ "$("$prefix/bin/biome" --version 2>/dev/null)" = "Version: $biome_version" ]; then return; fi
  rm -rf "$prefix"
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda) ||
    ! "$conda" create -q -y -p "$prefix" --override-channels -c conda-forge "biome=$biome_version"; then
    echo "Biome could not be installed from conda-forge. Install micromamba, and then try again." >&2
    exit 3
  fi
}

# The tests put this environment first on the PATH, so that it also provides their `python3`.
install_aws() {
  local prefix=$root/.build-aws
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "${aws_clients[*]}" ]; then return; fi
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
  install_packages
  python3 -m venv --clear "$prefix"
  "$prefix/bin/pip" install -q --disable-pip-version-check "${aws_clients[@]}"
  echo "${aws_clients[*]}" >"$prefix/installed"
}

# Runs apt-get with the sources.list of the current directory, so that the machine's sources remain as they are.
private_apt() {
  mkdir -p apt/partial
  apt-get -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- \
    -o "Dir::State::Lists=$PWD/apt" -o "Dir::Cache=$PWD/apt" "$@"
}

# The source distribution of psycopg on PyPI has no tests, so they come from the source package of Debian 13.
install_driver_suites() (
  local prefix=$root/.build-drivers psycopg=3.2.6 asyncpg=0.31.0
  local wanted=("psycopg[binary]==$psycopg" "asyncpg==$asyncpg")
  wanted+=(pytest==8.3.5 pytest-timeout==2.3.1 anyio==4.8.0 distro==1.9.0)
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "${wanted[*]}" ]; then return; fi
  python3 -m venv --clear "$prefix"
  cd "$prefix"
  mkdir -p psycopg asyncpg
  bin/pip install -q --disable-pip-version-check "${wanted[@]}"
  bin/pip download -q --disable-pip-version-check --no-deps --no-binary asyncpg "asyncpg==$asyncpg"
  tar -xf "asyncpg-$asyncpg.tar.gz" -C asyncpg --strip-components 1 "asyncpg-$asyncpg/tests"
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" "Label: Debian" | sed -n 1p)
  echo "deb-src [signed-by=$debian_keys] ${mirror:?APT has no Debian mirror} trixie main" >sources.list
  private_apt update
  private_apt source --download-only psycopg3
  tar -xf "psycopg3_$psycopg.orig.tar.xz" -C psycopg --strip-components 1
  rm -r apt psycopg/psycopg*
  echo "${wanted[*]}" >installed
)

# The expected results differ between minor versions, so the suites must have the version of the server. The package
# with the server's headers is only unpacked, because it depends on LLVM and Clang.
install_postgresql_suites() (
  local prefix=$root/.build-postgresql-suites version
  version=$(dpkg-query --show --showformat "\${Version}" postgresql-15)
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "$version" ]; then return; fi
  rm -rf "$prefix"
  mkdir -p "$prefix/downloads"
  cd "$prefix/downloads"
  for type in deb deb-src; do
    apt-get indextargets --format "$type [signed-by=$debian_keys] \$(REPO_URI) \$(RELEASE) main" "Origin: Debian"
  done | sort -u >sources.list
  private_apt update
  if ! private_apt source --download-only "postgresql-15=${version%+b*}" ||
    ! private_apt download "postgresql-server-dev-15=$version"; then
    echo "APT has no source of PostgreSQL $version. Run 'apt-get update', upgrade postgresql-15, and try again." >&2
    exit 1
  fi
  dpkg-deb --extract postgresql-server-dev-15_*.deb headers
  cd "$prefix"
  tar -xf downloads/*.orig.tar.bz2 --no-same-owner --no-same-permissions --strip-components 3 \
    --wildcards '*/src/test/'{regress,isolation}
  gcc -shared -fPIC -fwrapv -D_GNU_SOURCE -I downloads/headers/usr/include/postgresql/15/server \
    -o regress/regress.so regress/regress.c
  cp /usr/lib/postgresql/15/lib/{autoinc,refint}.so regress
  rm -r downloads
  echo "$version" >installed
)

# Unpacks the headers of Debian 13 for an architecture, which are all that a compiler needs to check the sources.
install_headers() ( # install_headers ARCHITECTURE
  local prefix=$root/.build-headers/$1
  local wanted=(libc6-dev linux-libc-dev libsqlite3-dev libfuse3-dev libpq-dev libmariadb-dev libssl-dev)
  wanted+=(libcurl4-openssl-dev librados-dev)
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "${wanted[*]}" ]; then return; fi
  rm -rf "$prefix"
  mkdir -p "$prefix/downloads"
  cd "$prefix/downloads"
  mirror=$(apt-get indextargets --format "\$(REPO_URI)" "Label: Debian" | sed -n 1p)
  echo "deb [signed-by=$debian_keys] ${mirror:?APT has no Debian mirror} trixie main" >sources.list
  local options=(-o "APT::Architecture=$1" -o "APT::Architectures=$1" -o Dir::State::Status=/dev/null)
  options+=(-o "APT::Sandbox::User=$(id -un)" -o Acquire::Languages=none)
  private_apt "${options[@]}" update
  private_apt "${options[@]}" download "${wanted[@]}"
  for package in *.deb; do dpkg-deb --extract "$package" "$prefix"; done
  cd "$prefix"
  rm -rf downloads usr/share usr/lib/*-linux-gnu
  echo "${wanted[*]}" >installed
)

install_key_services() {
  local conda
  if [ ! -x "$root/.build-moto/bin/moto_server" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
    install_packages
    python3 -m venv --clear "$root/.build-moto"
    "$root/.build-moto/bin/pip" install -q --disable-pip-version-check "$moto"
  fi
  if [ -x "$root/.build-vault/bin/vault" ] || has vault; then return; fi
  rm -rf "$root/.build-vault"
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda) ||
    ! "$conda" create -q -y -p "$root/.build-vault" --override-channels -c conda-forge vault; then
    echo "Vault could not be installed from conda-forge. Put 'vault' on the PATH, or install micromamba." >&2
    exit 3
  fi
}

install_opentofu() {
  local prefix=$root/.build-tofu conda
  if [ -x "${BOREALIS_TOFU:-$prefix}/bin/tofu" ]; then return; fi
  if [ -n "${BOREALIS_TOFU:-}" ]; then
    echo "BOREALIS_TOFU is $BOREALIS_TOFU, which has no bin/tofu. Correct or unset the variable." >&2
    exit 1
  fi
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda); then
    echo "OpenTofu is missing. Install micromamba, or set BOREALIS_TOFU to a prefix with ${opentofu[*]}." >&2
    exit 3
  fi
  rm -rf "$prefix"
  if ! "$conda" create -q -y -p "$prefix" --override-channels -c conda-forge "${opentofu[@]}"; then
    echo "OpenTofu could not be installed from conda-forge. Set BOREALIS_TOFU to a prefix with ${opentofu[*]}." >&2
    exit 3
  fi
}

install_from_conda() { # install_from_conda NAME PACKAGE...
  local prefix=$root/.build-$1 conda
  shift
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "$*" ]; then return; fi
  rm -rf "$prefix"
  if ! conda=$(command -v micromamba || command -v mamba || command -v conda) ||
    ! "$conda" create -q -y -p "$prefix" --override-channels -c conda-forge "$@"; then
    echo "$* could not be installed from conda-forge. Install micromamba, and then try again." >&2
    exit 3
  fi
  echo "$*" >"$prefix/installed"
}

install_schemas() {
  local prefix=$root/.build-schemas
  if [ -x "$prefix/bin/kubernetes-validate" ]; then return; fi
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
  install_packages
  python3 -m venv --clear "$prefix"
  "$prefix/bin/pip" install -q --disable-pip-version-check kubernetes-validate==1.37.0
}

install_zig() {
  local prefix=$root/.build-zig release=ziglang==0.17.1
  if [ "$(cat "$prefix/installed" 2>/dev/null)" = "$release" ]; then return; fi
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
  install_packages
  python3 -m venv --clear "$prefix"
  "$prefix/bin/pip" install -q --disable-pip-version-check "$release"
  echo "$release" >"$prefix/installed"
}

for group in "$@"; do
  case $group in
  sqlite) want_sqlite ;;
  server)
    want_sqlite
    library "libfuse 3" libfuse3-dev FileSystemMounter/FUSE/C/shim.h
    library libpq libpq-dev ComputeEngine/PostgreSQL/C/shim.h
    library "MariaDB Connector/C" libmariadb-dev ComputeEngine/MySQL/C/shim.h
    library OpenSSL libssl-dev Support/Crypto/C/ciphers.h
    library libcurl libcurl4-openssl-dev Support/HTTPClient/C/shim.h
    # The libraries come first, so that nothing else is installed on a system on which one of them is too old.
    if [ "$(id -u)" = 0 ] && has apt-get; then install_packages; fi
    compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || compgen -G '/usr/pgsql-*/bin/postgres' >/dev/null ||
      program postgres postgresql
    program psql postgresql-client
    program fusermount3 fuse3
    program fincore util-linux-extra
    program mkfs.ext4 e2fsprogs
    program openssl openssl
    program python3 python3
    program ss iproute2
    program zstd zstd
    install_locale
    # udev lets every user open /dev/fuse. A container has no udev.
    if [ "$(id -u)" = 0 ] && [ -c /dev/fuse ]; then chmod 666 /dev/fuse; fi
    # fusermount3 needs this link, which systemd creates at the first boot.
    if [ "$(id -u)" = 0 ] && [ ! -e /etc/mtab ] && [ ! -L /etc/mtab ]; then ln -s /proc/self/mounts /etc/mtab; fi
    ;;
  rados) library librados librados-dev StorageBackend/RADOS/C/shim.h ;;
  ceph) program ceph-mon ceph-mon; program ceph-osd ceph-osd; program rados ceph-common ;;
  ceph-manager) program ceph-mgr ceph-mgr ;;
  etcd) program etcd etcd-server; program etcdctl etcd-client ;;
  minio) install_minio ;;
  aws) program python3 python3; install_aws ;;
  opentofu) install_opentofu ;;
  mysql-clients)
    /usr/bin/python3 -c 'import pymysql, sqlalchemy' 2>/dev/null || packages+=(python3-pymysql python3-sqlalchemy)
    [ -e /usr/share/java/mariadb-java-client.jar ] || packages+=(libmariadb-java)
    program javac default-jdk-headless
    ;;
  mariadb) program mariadbd mariadb-server-core; program mariadb-dump mariadb-client ;;
  key-services) install_key_services ;;
  pgaudit | plpython)
    for server in /usr/lib/postgresql/*/bin/postgres; do
      version=$(basename "${server%/bin/postgres}")
      library=plpython3 package=postgresql-plpython3-$version
      if [ "$group" = pgaudit ]; then library=pgaudit package=postgresql-$version-pgaudit; fi
      [ ! -x "$server" ] || [ -e "/usr/lib/postgresql/$version/lib/$library.so" ] || packages+=("$package")
    done
    ;;
  extensions)
    for pair in pg_cron:cron pg_partman_bgw:partman wal2json:wal2json; do
      [ -e "/usr/lib/postgresql/15/lib/${pair%:*}.so" ] || packages+=("postgresql-15-${pair#*:}")
    done
    ;;
  postgis) [ -e /usr/lib/postgresql/15/lib/postgis_raster-3.so ] || packages+=(postgresql-15-postgis-3) ;;
  mariadb-audit) [ -e /usr/lib/mysql/plugin/server_audit.so ] || packages+=(mariadb-server) ;;
  mysql) install_mysql 8.4 ;;
  mysql80) install_mysql 8.0 ;;
  mysql9) install_mysql 9.6 /opt/borealis-tests ;;
  postgresql17) install_postgresql 16.14; install_postgresql 17.9; install_postgresql 17.10 ;;
  postgresql-versions)
    program cc gcc
    for version in 13.23 14.23 15.18 16.14 17.10 18.6; do install_postgresql $version; done
    ;;
  postgresql-extensions) program nm binutils; install_postgresql_extensions ;;
  driver-suites)
    python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
    program xz xz-utils; install_packages; install_driver_suites
    ;;
  postgresql-suites) program gcc gcc; program bzip2 bzip2; install_packages; install_postgresql_suites ;;
  pgjdbc)
    [ -e /usr/share/java/postgresql.jar ] || packages+=(libpostgresql-jdbc-java)
    program javac default-jdk-headless
    ;;
  linters)
    program python3 python3; program shellcheck shellcheck
    install_packages; install_python_linters; install_biome
    ;;
  chromium) program chromium chromium; [ -d /usr/share/fonts/truetype/dejavu ] || packages+=(fonts-dejavu-core) ;;
  prometheus) program prometheus prometheus ;;
  package)
    program dpkg-shlibdeps dpkg-dev
    program systemd-analyze systemd
    program xml2-config libxml2-dev
    ;;
  hosts) program debootstrap debootstrap; program systemd-nspawn systemd-container ;;
  headers) install_headers amd64; install_headers arm64 ;;
  zig) install_zig ;;
  guest) program debootstrap debootstrap; program qemu-system-x86_64 qemu-system-x86; program mkfs.ext4 e2fsprogs ;;
  roots) program mmdebstrap mmdebstrap ;;
  image)
    program mmdebstrap mmdebstrap
    while read -r package; do
      state=$(dpkg-query --show --showformat "\${db:Status-Status}" "$package" 2>/dev/null) || true
      [ "$state" = installed ] || packages+=("$package")
    done <"$root/Modules/Server/Container/build-packages"
    program podman podman; program runc runc; program iptables iptables
    ;;
  compose) install_from_conda compose docker-compose ;;
  helm) install_from_conda helm kubernetes-helm; install_schemas ;;
  kubernetes)
    program containerd containerd; program runc runc; program nft nftables
    [ -x /usr/lib/cni/bridge ] || packages+=(containernetworking-plugins)
    install_from_conda kubernetes "${kubernetes[@]}"
    ;;
  nftables) program nft nftables ;;
  keepalived) program keepalived keepalived ;;
  stress) program fio fio; program stress-ng stress-ng ;;
  patroni) program patroni patroni; /usr/bin/python3 -c 'import etcd' 2>/dev/null || packages+=(python3-etcd) ;;
  btrfs) program mkfs.btrfs btrfs-progs ;;
  sysbench) program sysbench sysbench ;;
  *)
    echo "install-dependencies.sh: there is no group '$group'" >&2
    exit 1
    ;;
  esac
done
install_packages
