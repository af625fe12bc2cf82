# Every target needs a Swift toolchain on Linux. Run as root, a target installs the other programs that it needs; other
# users are told what to install. Documentation/Internals/Testing.md describes the test targets.
SWIFT ?= swift
# `borealis --version` adds this to the version: the number of commits, the last one, and a mark for uncommitted changes.
BOREALIS_COMMIT ?= $(shell test -e .git && echo $$(git rev-list --count HEAD).$$(git describe --always --exclude='*' --dirty=.dirty))
export BOREALIS_COMMIT := $(BOREALIS_COMMIT)
# SwiftPM passes the traits to the compiler in the order of a set. A new order would recompile every file, so the
# hashing is fixed.
SWIFT_BUILD := SWIFT_DETERMINISTIC_HASHING=1 $(SWIFT) build
INSTALL := Tests/install-dependencies.sh
RUN := SWIFT=$(SWIFT) PYTHONDONTWRITEBYTECODE=1 Tests/Runner/run.py
SOURCES := Modules Plugins Tests Examples Package.swift
PACKAGE := Modules/Server/Debian
EXAMPLES := $(sort $(notdir $(patsubst %/,%,$(dir $(wildcard Examples/*/*.swift)))))
IMAGE ?= localhost/borealis
SEEDS ?= 3000
comma := ,

# With CEPH=1, the tool and its package can also keep volumes in Ceph, and need librados.
TRAITS := API,Etcd,KeyServices,ModelServices,MySQL,Router,S3$(if $(filter 1,$(CEPH)),$(comma)RADOS)
TOOL_PATH := .build
BUILD := -c release --traits $(TRAITS) --scratch-path $(TOOL_PATH) $(TOOL_OPTIONS)
# The tests are built with all traits, in directories of their own.
TEST_BUILD := --traits API,CommandLine,Etcd,GRDB,KeyServices,ModelServices,MySQL,Observability,RADOS,Router,S3,ServiceLifecycle -debug-info-format none
# $(call test_build,DIRECTORY) is a debug build that indexes only the test targets; see the end of Package.swift.
test_build = BOREALIS_INDEX_STORE=$(CURDIR)/$(1)/$(shell $(SWIFT) -print-target-info | sed -n 's/.*"unversionedTriple": "\(.*\)".*/\1/p')/debug/index/store \
  $(SWIFT_BUILD) $(TEST_BUILD) --scratch-path $(1) --disable-index-store
# $(call server_plugin,DIRECTORY) builds the library that the database servers load. It must not link Swift's runtime.
server_plugin = $(or $(shell command -v cc),clang) -O2 -Wall -Werror -shared -fPIC -o $(1)/borealis_access.so \
  Plugins/AccessLibrary/*.c -ldl

.PHONY: demo tool package image examples test test-build test-ci test-long test-list test-only test-package test-hosts \
  fleet-test mount-stress sim planted-bugs lint format bench bench-ceph bench-mysql bench-postgresql clean \
  setup setup-server setup-rados setup-ceph setup-etcd setup-image setup-package setup-s3 setup-sysbench

# MARK: Using Borealis

# Shows a cluster that runs SQL while it loses a storage node, a zone and its writer. It fetches no package.
demo: setup
	BOREALIS_TEST_BUILD=1 $(SWIFT_BUILD) --disable-default-traits --scratch-path .build-demo -debug-info-format none \
	  --disable-index-store --product ClusterDemo
	.build-demo/debug/ClusterDemo

# Builds the command line tool .build/release/borealis, and borealis-lab, which has the simulator and the benchmarks.
tool: setup-server $(if $(filter 1,$(CEPH)),setup-rados)
	$(SWIFT_BUILD) $(BUILD) --product borealis
	$(SWIFT_BUILD) $(BUILD) --product borealis-lab
	$(call server_plugin,$(TOOL_PATH)/release)

# Builds .build/package/borealis_VERSION_ARCHITECTURE.deb, which includes the Swift runtime.
package: setup-package tool
	SWIFT=$(SWIFT) $(PACKAGE)/link.sh .build/release .build/package/borealis
	$(PACKAGE)/make.sh .build/package/borealis .build/package

# Builds the container image with Podman, from the package and Debian's packages. It needs no registry.
image: setup-image package
	Modules/Server/Container/make.sh .build/package/borealis_$$(.build/package/borealis --version)_*.deb '$(IMAGE)'

# Builds and runs every example. Each one ends by itself, and fails if what it shows is not true.
examples: setup-server
	@set -e; for name in $(EXAMPLES); do $(SWIFT_BUILD) $(BUILD) --product $$name; done
	@set -e; for name in $(EXAMPLES); do echo "== $$name"; .build/release/$$name; done

# MARK: Tests

test-build: setup-server setup-rados
	BOREALIS_TEST_BUILD=1 $(call test_build,.build-tests) --build-tests
	$(call server_plugin,.build-tests/debug)

# Runs the quick tier, which covers every feature. `make test PART=name,name` runs single parts of any tier.
test: test-build
	$(RUN) .build-tests/debug $(or $(PART),quick)

# Runs what CI adds to `make test`: the released programs, the package, and the long parts whose sources changed.
test-ci: test-build
	$(RUN) .build-tests/debug ci,changed $(if $(DEADLINE),--deadline $(DEADLINE))

# Runs every part, with a release build of the tool. PART=name runs one, and SIM_MINUTES=30 extends the campaigns.
# Without PART, it continues where it stopped: parts that have passed for the same commit and tree are not run again.
test-long: test-build
	$(MAKE) tool CEPH=1 TOOL_PATH=.build-long TOOL_OPTIONS='-debug-info-format none'
	SIM_MINUTES=$(SIM_MINUTES) $(RUN) .build-tests/debug \
	  --tool .build-long/release $(or $(PART),quick$(comma)ci$(comma)long --resume)

test-list:
	@$(RUN)

# `make test-only SUITES=VolumeTests [FILTER=name]` builds only these test targets, incrementally and without
# optimization, and runs them.
test-only: export AWS_EC2_METADATA_DISABLED := true
test-only: setup-server setup-rados $(if $(findstring BackupSinkTests,$(SUITES)),setup-s3) \
  $(if $(findstring RADOSTests,$(SUITES)),setup-ceph) $(if $(findstring EtcdTests,$(SUITES)),setup-etcd)
	BOREALIS_SUITES=$(SUITES) $(call test_build,.build-quick) --product borealisPackageTests
	$(if $(findstring RADOSTests,$(SUITES)),Tests/Ceph/cluster.sh run) .build-quick/debug/borealisPackageTests.xctest \
	  --testing-library swift-testing $(if $(findstring RADOSTests,$(SUITES)),--no-parallel) $(if $(FILTER),--filter '$(FILTER)')

# These run one part each, and need root.
test-package: ; $(MAKE) test PART=package
test-hosts: ; $(MAKE) test PART=fresh-hosts
fleet-test: ; $(MAKE) test PART=partitions
mount-stress: ; $(MAKE) test PART=mount-stress

# Runs the simulator on a release build: `make sim SEEDS=100000`.
sim: tool
	.build/release/borealis sim --seeds $(SEEDS)

# Plants each known bug, and records which checker finds it.
planted-bugs: tool
	.build/release/borealis sim --planted-bugs --hunt 4000 --output Documentation/Internals/PlantedBugs.md

lint:
	$(SWIFT) format lint --strict --parallel -r $(SOURCES)
	Tests/lint-scripts.sh

format:
	$(SWIFT) format -i --parallel -r $(SOURCES)
	Tests/lint-scripts.sh --format

# MARK: Benchmarks, whose results are in Documentation/Reference/Performance.md

bench: tool setup-etcd
	.build/release/borealis bench volume
	.build/release/borealis bench sqlite
	.build/release/borealis bench encryption
	.build/release/borealis bench capacity
	.build/release/borealis bench fleet
	.build/release/borealis bench global

# Starts a small Ceph cluster for the measurement.
bench-ceph: setup-ceph
	$(MAKE) tool CEPH=1
	Tests/Ceph/cluster.sh run sh -ec 'for place in borealis coded "borealis --zone-pools zone-a,zone-b,zone-c"; do \
	  echo "== rados:$$place"; .build/release/borealis bench volume --storage rados:$$place; done'

# Measures data that fits in memory, data that does not, 30 failovers, and readers of 5 GiB. It takes several hours,
# and needs 46 GB of disk space.
bench-postgresql: tool
	.build/release/borealis bench postgresql
	.build/release/borealis bench postgresql --only deployed- --scale 20 --seconds 8
	.build/release/borealis bench postgresql --only tpcb-,select- --scale 50 --seconds 120
	.build/release/borealis bench postgresql --only failover-pg --runs 30
	.build/release/borealis bench postgresql --only reader-add-pg,reader-lag-pg --scale 345

# Measures throughput, 30 failovers of each kind, and readers of 5 GiB, which need about 46 GB of disk space.
# The server must be installed. ENGINE=mariadb selects MariaDB.
bench-mysql: tool setup-sysbench
	.build/release/borealis bench mysql --engine $(or $(ENGINE),mysql) --only deployed-,sustained-,write-only,read-write,reader-
	.build/release/borealis bench mysql --engine $(or $(ENGINE),mysql) --only failover- --runs 30

# MARK: Dependencies

setup: ; @$(INSTALL) sqlite
setup-server: ; @$(INSTALL) server
setup-rados: ; @$(INSTALL) sqlite rados
setup-ceph: ; @$(INSTALL) sqlite rados ceph
setup-etcd: ; @$(INSTALL) server etcd
setup-image: ; @$(INSTALL) image
setup-package: ; @$(INSTALL) package
setup-s3: ; @$(INSTALL) server minio
setup-sysbench: ; @$(INSTALL) sysbench

clean:
	rm -rf .build .build-* Tests/Released/client/.build
