# Everything here needs a Swift toolchain (6.1 or later) and SQLite with its header; the tool and the tests libfuse3, libpq,
# libcurl, libcrypto and PostgreSQL, too. Each target installs what it needs.
SWIFT ?= swift
# What `borealis --version` adds to the version number: the number of commits, the last one, and a mark for uncommitted changes.
BOREALIS_COMMIT ?= $(shell test -e .git && echo $$(git rev-list --count HEAD).$$(git describe --always --exclude='*' --dirty=.dirty))
export BOREALIS_COMMIT := $(BOREALIS_COMMIT)
# SwiftPM hands the traits to the compiler in the order of a set, which is new whenever it plans a build. Other arguments
# would have every file compiled again, so its hashing is fixed.
SWIFT_BUILD := SWIFT_DETERMINISTIC_HASHING=1 $(SWIFT) build
SOURCES := $(wildcard Modules Plugins Tests Examples) Package.swift
# With CEPH=1 the tool and its package keep volumes in Ceph, too, and need librados for that.
TRAITS := Etcd,Router,S3
ifeq ($(CEPH),1)
TRAITS := $(TRAITS),RADOS
endif
BUILD := -c release --traits $(TRAITS) --scratch-path .build
# The tests have a build of their own, with all traits. Package.swift has it optimise the package's own code, and nothing else.
TEST_BUILD := --traits CommandLine,Etcd,GRDB,Observability,RADOS,Router,S3,ServiceLifecycle --scratch-path .build-tests -debug-info-format none
SEEDS ?= 3000
SIM_MINUTES ?=
PACKAGE := Modules/Server/Debian
EXAMPLES := $(sort $(notdir $(wildcard Examples/*)))

.PHONY: fleet-test test-hosts package test-package setup-package setup setup-server setup-s3 setup-rados setup-ceph setup-etcd tool test test-only sim examples lint format demo bench bench-ceph bench-postgresql planted-bugs mount-stress clean

# Installs SQLite's header where it is missing: all that the quick start needs.
setup:
	@if [ -f /usr/include/sqlite3.h ] || pkg-config --exists sqlite3 2>/dev/null || [ "$$(uname)" = Darwin ]; then exit 0; \
	elif [ "$$(id -u)" = 0 ]; then apt-get update -q && apt-get install -y -q libsqlite3-dev; \
	else echo "SQLite's header is missing: run 'sudo apt-get install libsqlite3-dev', then make again" >&2; exit 1; fi

# Installs what PostgreSQL clusters need besides: libfuse3 and libpq with their headers, fusermount3, which mounts for ordinary
# users, OpenSSL, ss, with which connections are cut, and PostgreSQL's server, together with which Debian would make and start a
# cluster that nobody here needs.
# The headers of libcurl and libcrypto, with which the tool reaches S3, come along.
# udev lets everybody open /dev/fuse; where there is no udev, as in a container, this does.
setup-server: setup
	@set -e; missing=""; if [ "$$(uname)" = Darwin ]; then exit 0; fi; \
	[ -f /usr/include/fuse3/fuse_lowlevel.h ] || pkg-config --exists fuse3 2>/dev/null || missing="$$missing libfuse3-dev"; \
	command -v fusermount3 >/dev/null || missing="$$missing fuse3"; \
	[ -f /usr/include/postgresql/libpq-fe.h ] || pkg-config --exists libpq 2>/dev/null || missing="$$missing libpq-dev"; \
	ls /usr/include/*/curl/curl.h >/dev/null 2>&1 || pkg-config --exists libcurl 2>/dev/null || missing="$$missing libcurl4-openssl-dev"; \
	[ -f /usr/include/openssl/evp.h ] || pkg-config --exists libcrypto 2>/dev/null || missing="$$missing libssl-dev"; \
	ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || command -v postgres >/dev/null || missing="$$missing postgresql"; \
	command -v zstd >/dev/null || missing="$$missing zstd"; \
	command -v python3 >/dev/null || missing="$$missing python3"; \
	command -v psql >/dev/null || missing="$$missing postgresql-client"; \
	command -v openssl >/dev/null || missing="$$missing openssl"; \
	PATH="$$PATH:/usr/sbin:/sbin" command -v ss >/dev/null || missing="$$missing iproute2"; \
	if [ -z "$$missing" ]; then exit 0; fi; \
	if [ "$$(id -u)" != 0 ]; then echo "run 'sudo apt-get install$$missing', then make again" >&2; exit 1; fi; \
	apt-get update -q; \
	case "$$missing" in *" postgresql"*) apt-get install -y -q postgresql-common; \
	  echo "create_main_cluster = false" >> /etc/postgresql-common/createcluster.conf;; esac; \
	apt-get install -y -q $$missing
	@if [ "$$(id -u)" = 0 ] && [ -c /dev/fuse ]; then chmod 666 /dev/fuse; fi

# Installs the S3 server that the tests start: MinIO, from conda-forge since Debian has none, unless `minio` is on the PATH.
setup-s3: setup-server
	@if [ -x .build-s3/bin/minio ] || command -v minio >/dev/null; then exit 0; fi; \
	conda=$$(command -v micromamba || command -v mamba || command -v conda) || \
	{ echo "the tests of S3 need MinIO: put 'minio' on the PATH, or install micromamba, then make again" >&2; exit 1; }; \
	rm -rf .build-s3; "$$conda" create -q -y -p "$(CURDIR)/.build-s3" --override-channels -c conda-forge minio-server

# Installs the header of librados, which the trait RADOS needs.
setup-rados: setup
	@if [ -f /usr/include/rados/librados.h ]; then exit 0; fi; \
	if [ "$$(id -u)" != 0 ]; then echo "run 'sudo apt-get install librados-dev', then make again" >&2; exit 1; fi; \
	apt-get update -q && apt-get install -y -q --no-install-recommends librados-dev

# Installs the daemons and tools of Ceph, of which Tests/Ceph/cluster.sh starts a small one; the packages start nothing themselves.
setup-ceph: setup-rados
	@if command -v ceph-mon >/dev/null && command -v ceph-osd >/dev/null && command -v rados >/dev/null; then exit 0; fi; \
	if [ "$$(id -u)" != 0 ]; then echo "run 'sudo apt-get install ceph-mon ceph-osd ceph-common', then make again" >&2; exit 1; fi; \
	apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends ceph-mon ceph-osd ceph-common

# Installs etcd, of which the tests start their own. Debian's package would start a service, now and at every boot: a policy-rc.d
# forbids that during the installation, unless the machine has a policy of its own, and the service is disabled afterwards.
setup-etcd: setup-server
	@set -e; missing=""; command -v etcd >/dev/null || missing="etcd-server"; command -v etcdctl >/dev/null || missing="$$missing etcd-client"; \
	if [ -z "$$missing" ]; then exit 0; fi; \
	if [ "$$(id -u)" != 0 ]; then echo "run 'sudo make setup-etcd', then make again" >&2; exit 1; fi; \
	policy=/usr/sbin/policy-rc.d; \
	if [ ! -e $$policy ] && [ ! -L $$policy ]; then trap 'rm -f $$policy' EXIT; trap 'exit 1' HUP INT TERM; \
	  printf '#!/bin/sh\nexit 101\n' >$$policy; chmod 755 $$policy; fi; \
	apt-get update -q; DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $$missing; \
	case "$$missing" in etcd-server*) update-rc.d etcd disable; \
	  if [ -d /run/systemd/system ]; then systemctl disable --now etcd; fi;; esac

# Builds everything, runs every test, then the simulator (with SIM_MINUTES for so long) with pages, as a database and with a
# backup, then the examples and, each for a moment, the benchmarks; and holds the build against what was released.
test: setup-server setup-s3 setup-ceph setup-etcd
	BOREALIS_TEST_BUILD=1 $(SWIFT_BUILD) $(TEST_BUILD) --build-tests
	SWIFT=$(SWIFT) SIM_MINUTES=$(SIM_MINUTES) Tests/run.sh .build-tests/debug

# For a changed line: `make test-only SUITES=VolumeTests [FILTER=name]` builds only those suites and what they need, without
# optimisation and file by file, and runs them.
test-only: setup-server setup-rados $(if $(findstring BackupSinkTests,$(SUITES)),setup-s3) $(if $(findstring RADOSTests,$(SUITES)),setup-ceph) \
  $(if $(findstring EtcdTests,$(SUITES)),setup-etcd)
	BOREALIS_SUITES=$(SUITES) $(SWIFT_BUILD) $(subst .build-tests,.build-quick,$(TEST_BUILD)) --product borealisPackageTests
	$(if $(findstring RADOSTests,$(SUITES)),Tests/Ceph/cluster.sh run) .build-quick/debug/borealisPackageTests.xctest \
	  --testing-library swift-testing $(if $(findstring RADOSTests,$(SUITES)),--no-parallel) $(if $(FILTER),--filter '$(FILTER)')

# Builds the examples and runs each: it ends by itself, and fails where what it says is not so.
examples: setup-server
	@set -e; for name in $(EXAMPLES); do $(SWIFT_BUILD) $(BUILD) --product $$name; done
	@set -e; for name in $(EXAMPLES); do echo "== $$name"; .build/release/$$name; done

# The simulator alone: `make sim SEEDS=100000`.
sim: setup-server
	$(SWIFT_BUILD) $(BUILD) --product borealis
	.build/release/borealis sim --seeds $(SEEDS)

# Layout and documentation comments; `make format` mends the layout.
lint:
	$(SWIFT) format lint --strict -r $(SOURCES)

format:
	$(SWIFT) format -i -r $(SOURCES)

# A cluster that runs SQL while readers are added and a node, a zone and the writer are lost.
demo: setup
	$(SWIFT_BUILD) $(BUILD) --product ClusterDemo
	.build/release/ClusterDemo

# The command line tool: .build/release/borealis.
tool: setup-server $(if $(filter 1,$(CEPH)),setup-rados)
	$(SWIFT_BUILD) $(BUILD) --product borealis

# A Debian package of the tool, with Swift's runtime in it: .build/package/borealis_VERSION_ARCHITECTURE.deb.
package: setup-package tool
	SWIFT=$(SWIFT) $(PACKAGE)/link.sh .build/release .build/package/borealis
	$(PACKAGE)/make.sh .build/package/borealis .build/package

setup-package:
	@command -v dpkg-shlibdeps >/dev/null || { [ "$$(id -u)" = 0 ] && apt-get install -y -q dpkg-dev; } || \
	{ echo "run 'sudo apt-get install dpkg-dev', then make again" >&2; exit 1; }

# Installs the package with the toolchain hidden, runs the first hour with it, and takes it away again. For root, after `make test`,
# whose build it takes.
test-package: setup-package setup-etcd
	@command -v systemd-analyze >/dev/null || apt-get install -y -q --no-install-recommends systemd
	SWIFT=$(SWIFT) $(PACKAGE)/link.sh .build-tests/debug .build-tests/package/borealis
	$(PACKAGE)/make.sh .build-tests/package/borealis .build-tests/package
	Tests/Package/first-hour.sh .build-tests/package/borealis_*.deb

# Installs the package of `make test-package` on three fresh hosts, which are containers that boot systemd. For root; it fetches
# a Debian system, and takes some minutes for each engine.
test-hosts: test-package
	@command -v debootstrap >/dev/null && command -v systemd-nspawn >/dev/null || \
	  apt-get install -y -q --no-install-recommends debootstrap systemd-container
	Tests/Package/three-hosts.sh .build-tests/package/borealis_*.deb

# Partitions three machines, which are network namespaces, under load; for root, and a quarter of an hour at most.
fleet-test: setup-etcd setup-rados
	@[ "$$(id -u)" = 0 ] || { echo "network namespaces need root: run 'sudo make fleet-test'" >&2; exit 1; }
	@command -v nft >/dev/null || { apt-get update -q && apt-get install -y -q --no-install-recommends nftables; }
	BOREALIS_TEST_BUILD=1 $(SWIFT_BUILD) $(TEST_BUILD) --product borealis
	timeout 900 Tests/Machines/run.py .build-tests/debug/borealis partitions

# The figures of Documentation/Performance.md.
bench: setup-server setup-etcd
	$(SWIFT_BUILD) $(BUILD) --product borealis
	.build/release/borealis bench volume
	.build/release/borealis bench sqlite
	.build/release/borealis bench capacity
	.build/release/borealis bench fleet
	.build/release/borealis bench global

# The figures of Documentation/Ceph.md, on a small Ceph that is started for them.
bench-ceph: setup-ceph
	$(MAKE) tool CEPH=1
	Tests/Ceph/cluster.sh run sh -ec 'for place in borealis coded "borealis --zone-pools zone-a,zone-b,zone-c"; do \
	  echo "== rados:$$place"; .build/release/borealis bench volume --storage rados:$$place; done'

# PostgreSQL's: data that fits in its memory, then more than that, with turns long enough for checkpoints; thirty failovers; readers
# of 5 GiB, which take 46 GB of disk for a while. Some two hours.
bench-postgresql: setup-server
	$(SWIFT_BUILD) $(BUILD) --product borealis
	.build/release/borealis bench postgresql
	.build/release/borealis bench postgresql --only tpcb-,select- --scale 50 --seconds 120
	.build/release/borealis bench postgresql --only failover-pg --runs 30
	.build/release/borealis bench postgresql --only reader-add-pg,reader-lag-pg --scale 345

# Plants each known bug and writes down which checker finds it.
planted-bugs: setup-server
	$(SWIFT_BUILD) $(BUILD) --product borealis
	.build/release/borealis sim --planted-bugs --hunt 4000 --output Documentation/PlantedBugs.md

# fio and stress-ng on a mount of a volume; some minutes.
mount-stress: tool
	@command -v fio >/dev/null && command -v stress-ng >/dev/null || { [ "$$(id -u)" = 0 ] && apt-get install -y -q fio stress-ng; } || \
	{ echo "run 'sudo apt-get install fio stress-ng', then make again" >&2; exit 1; }
	Tests/mount-stress.sh .build/release/borealis

clean:
	$(SWIFT) package clean
	rm -rf .build .build-tests .build-quick .build-s3 Tests/Released/client/.build
