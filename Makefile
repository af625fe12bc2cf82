# Every target needs a Swift toolchain on Linux. Run as root, a target installs the other programs that it needs; other
# users are told what to install. Tests/README.md describes the test targets.
SWIFT ?= swift
# `borealis --version` adds this to the version: the number of commits, the last one, and a mark for uncommitted changes.
BOREALIS_COMMIT ?= $(shell test -e .git && echo $$(git rev-list --count HEAD).$$(git describe --always --exclude='*' --dirty=.dirty))
export BOREALIS_COMMIT := $(BOREALIS_COMMIT)
# SwiftPM passes the traits to the compiler in the order of a set. A new order would recompile every file, so the
# hashing is fixed.
SWIFT_BUILD := env SWIFT_DETERMINISTIC_HASHING=1 $(SWIFT) build
INSTALL := Tests/install-dependencies.sh
export PYTHONDONTWRITEBYTECODE := 1
RUN := SWIFT=$(SWIFT) Tests/Runner/run.py
SOURCES := Modules Plugins Tests Examples Package.swift
DEBIAN := Modules/Server/Debian
EXAMPLES := $(sort $(notdir $(patsubst %/,%,$(dir $(wildcard Examples/*/*.swift)))))
IMAGE ?= localhost/borealis
SEEDS ?= 3000
comma := ,
space := $() $()

# With CEPH=1, the tool and its package can also keep volumes in Ceph, and need librados.
TRAITS := API,Etcd,KeyServices,ModelServices,MySQL,Router,S3$(if $(filter 1,$(CEPH)),$(comma)RADOS)
# $(call release_build,TARGETS) builds several targets at once; see the end of Package.swift. Stack traces always have
# function names, and DEBUG_INFO=1 adds files and lines.
release_build = BOREALIS_TOOL_BUILD=1 BOREALIS_TARGETS=$(subst $(space),$(comma),$(1)) $(SWIFT_BUILD) -c release \
  --traits $(TRAITS) $(if $(filter 1,$(DEBUG_INFO)),,-debug-info-format none)
PACKAGE_FILE = .build/package/borealis_$$(.build/package/borealis --version)_*.deb
# The tests are always built with all traits, because a change of the traits recompiles every module.
TEST_BUILD := --traits API,CommandLine,Etcd,GRDB,KeyServices,ModelServices,MySQL,Observability,RADOS,Router,S3,ServiceLifecycle -debug-info-format none
# $(call test_build,DIRECTORY) is a debug build of the targets in $$targets, or of all. It indexes only the test targets.
test_build = env BOREALIS_TARGETS=$$targets \
  BOREALIS_INDEX_STORE=$(CURDIR)/$(1)/$(shell $(SWIFT) -print-target-info | sed -n 's/.*"unversionedTriple": "\(.*\)".*/\1/p')/debug/index/store \
  $(SWIFT_BUILD) $(TEST_BUILD) --scratch-path $(1) --disable-index-store --build-tests -Xswiftc -use-ld=lld
# Package.swift compiles each of our modules in one job, which is fastest from scratch. These do the same for other packages.
WHOLE_MODULES := $(foreach flag,-wmo -disable-batch-mode -no-emit-module-separately-wmo -num-threads 2,-Xswiftc $(flag))
# The tiers of the goals on the command line. They share one build and one run, and PART=name,name replaces them.
tiers.test := core
tiers.test-product := product
tiers.test-ci := ci
tiers.test-release := core product ci long
tiers.test-long := $(tiers.test-release)
tiers.test-platforms := platform
tiers.soak := soak
tiers.bench-targets := bench
tiers.docs := api-reference
PARTS := $(or $(PART),$(strip $(foreach goal,$(MAKECMDGOALS),$(tiers.$(goal)))),$(tiers.test-release))
# SHARD=2/3 runs the second of three shares of those parts.
SHARD_OPTION := $(if $(SHARD),--shard '$(SHARD)')
# $(call server_plugin,DIRECTORY) builds the library that the database servers load. It must not link Swift's runtime.
server_plugin = $(or $(shell command -v cc),clang) -O2 -Wall -Werror -shared -fPIC -o $(1)/borealis_access.so \
  Plugins/AccessLibrary/*.c -ldl

.PHONY: demo tool package image examples test test-product test-ci test-release test-long test-platforms soak test-build \
  test-list test-only test-times test-baseline test-package test-hosts run-on-test-build run-on-package fleet-test mount-stress \
  docs sim sim-coverage planted-bugs lint format bench-sqlite bench-mysql bench-postgresql bench-targets clean check-image-host \
  setup setup-server setup-rados setup-ceph setup-etcd setup-image setup-package setup-s3 setup-sysbench

# MARK: Using Borealis

# Shows a cluster that runs SQL while it loses a storage node, a zone and its writer. It fetches no package.
demo: setup
	BOREALIS_DEMO_BUILD=1 $(SWIFT_BUILD) --disable-default-traits --scratch-path .build-demo -debug-info-format none \
	  --disable-index-store --product ClusterDemo
	.build-demo/debug/ClusterDemo

# Builds the command line tool .build/release/borealis, and borealis-lab, which has the simulators and the benchmarks.
tool: setup-server $(if $(filter 1,$(CEPH)),setup-rados)
	$(call release_build,BorealisMain BorealisLaboratory)
	$(call server_plugin,.build/release)

# Builds .build/package/borealis_VERSION_ARCHITECTURE.deb, which includes the Swift runtime. COMPRESSION=xz makes it
# smaller, and takes longer.
package: setup-package setup-server $(if $(filter 1,$(CEPH)),setup-rados)
	$(call release_build,BorealisMain)
	$(call server_plugin,.build/release)
	SWIFT=$(SWIFT) $(DEBIAN)/link.sh .build/release .build/package/borealis
	$(DEBIAN)/make.sh .build/package/borealis .build/package $(COMPRESSION)

# Builds the container image with Podman, from the package and Debian's packages. It needs Debian 12, and no registry.
# IMAGE_POSTGRESQL lists its major versions of PostgreSQL, by default 14, 15, 17 and 18. IMAGE_PACKAGES adds packages.
image: check-image-host setup-image package
	Modules/Server/Container/make.sh $(PACKAGE_FILE) '$(IMAGE)'

check-image-host: ; @Modules/Server/Container/check-host.sh

# Builds every example, and runs those that need no arguments. Each one fails if what it shows is not true.
examples: setup-server
	$(call release_build,$(EXAMPLES))
	$(call server_plugin,.build/release)
	@set -e; for name in $(filter-out CustomCommand SemanticSearch,$(EXAMPLES)); do \
	  echo "== $$name"; .build/release/$$name; done

# Builds the API reference of every library product, and the references of the command line, from the test build.
docs: test-build
	rm -rf .build-docs
	SWIFT=$(SWIFT) Documentation/Tools/docc.sh .build-tests/debug .build-docs
	Documentation/Tools/references.sh .build-tests/debug .build-docs
	@echo "The references of the command line are:" .build-docs/*.md
	@echo "To browse the API reference, run this command and open http://127.0.0.1:8000/"
	@echo "  python3 -m http.server --bind 127.0.0.1 --directory .build-docs 8000"

# MARK: Tests

# Tests the storage and its simulator, SQLite, clusters, backups, Regions, the five protocols, and a failover of
# PostgreSQL. `make test PART=name,name` runs single parts of any tier, and builds only what they need.
test: run-on-test-build ; @:

# Tests every other feature at least once.
test-product: run-on-test-build ; @:

# Tests the released programs, the package and combinations.
test-ci: run-on-test-build ; @:

# Runs those tiers and the long tests, on the package. Without PART, it continues where it stopped.
test-release test-long: run-on-package ; @:

# Tests other systems, the containers and the benchmarks' code, on the package. It also continues where it stopped.
test-platforms: run-on-package ; @:

# Runs the campaigns on the package. Each campaign of the simulator takes SIM_MINUTES, which is 5 by default.
soak: run-on-package ; @:

run-on-test-build: test-build
	$(RUN) run '$(PARTS)' .build-tests/debug $(SHARD_OPTION)

run-on-package: package test-build
	$(RUN) run '$(PARTS)' .build-tests/debug --package $(PACKAGE_FILE) $(if $(filter long platform,$(PARTS)),--resume) $(SHARD_OPTION)

test-build: setup-server $(if $(filter-out core,$(PARTS)),setup-rados)
	@targets=$$($(RUN) targets '$(PARTS)') && echo "Building $${targets:-all targets}." && \
	  BOREALIS_TEST_BUILD=1 Tests/Runner/measure_build.py .build-history/modules.json $(call test_build,.build-tests) \
	  $(WHOLE_MODULES)
	@$(call server_plugin,.build-tests/debug)

# `make test-only SUITES=VolumeTests [FILTER=name]` builds only these test targets, file by file and without
# optimization, and runs them.
test-only: export AWS_EC2_METADATA_DISABLED := true
test-only: setup-server setup-rados $(if $(findstring BackupSinkTests,$(SUITES)),setup-s3) \
  $(if $(findstring RADOSTests,$(SUITES)),setup-ceph) $(if $(findstring EtcdTests,$(SUITES)),setup-etcd)
	@targets=$(SUITES) && $(call test_build,.build-quick)
	@$(call server_plugin,.build-quick/debug)
	$(if $(findstring RADOSTests,$(SUITES)),Tests/EndToEnd/Ceph/cluster.sh run) \
	  .build-quick/debug/borealisPackageTests.xctest --testing-library swift-testing \
	  $(if $(findstring RADOSTests,$(SUITES)),--no-parallel) $(if $(FILTER),--filter '$(FILTER)')

test-list: ; @$(RUN) list
# Compares the CPU time of each module's build and of each part with the baseline.
test-times: ; @$(RUN) times
# Copies this checkout's times and passes into the baseline, which is committed. FROM adds those of other machines.
test-baseline: ; @$(RUN) baseline $(FROM)

# These run one part each, and need root.
test-package: ; $(MAKE) test PART=package
test-hosts: ; $(MAKE) test PART=fresh-hosts
fleet-test: ; $(MAKE) test PART=partitions
mount-stress: ; $(MAKE) test PART=mount-stress

# Runs the simulator on a release build: `make sim SEEDS=100000`.
sim: tool
	.build/release/borealis-lab sim world --seeds $(SEEDS)

# Prints the share of each storage module's lines that the simulator executes, and the functions that never ran. It fails
# if a share has fallen, and RECORD=1 records the new shares.
sim-coverage: setup-server
	BOREALIS_COVERAGE_BUILD=1 BOREALIS_TARGETS=BorealisLaboratory $(SWIFT_BUILD) --scratch-path .build-coverage \
	  -debug-info-format none --disable-index-store
	SWIFT=$(SWIFT) Tests/Testing/Coverage/coverage.py .build-coverage/debug $(if $(filter 1,$(RECORD)),--record)

# Plants each known bug, and records which checker finds it.
planted-bugs: tool
	.build/release/borealis-lab sim planted-bugs --hunt 4000 --output Modules/Testing/PlantedBugs.md

lint:
	$(SWIFT) format lint --strict --parallel -r $(SOURCES)
	Tests/lint-scripts.sh

format:
	$(SWIFT) format -i --parallel -r $(SOURCES)
	Tests/lint-scripts.sh --format

# MARK: Benchmarks, whose results are in Documentation/Reference/Performance.md

bench-sqlite: tool
	.build/release/borealis-lab bench sqlite

# Measures the failovers and the resources of a service, and takes the screenshot of the console.
bench-targets: run-on-package ; @:

# Measures data that fits in memory, data that does not, 30 failovers, readers of 5 GiB, distant zones, limited
# disks and limited memory. It takes several hours, and needs root and 46 GB of disk space.
bench-postgresql: tool
	.build/release/borealis-lab bench postgresql
	.build/release/borealis-lab bench postgresql --only deployed- --scale 20 --seconds 8
	.build/release/borealis-lab bench postgresql --only tpcb-,select- --scale 50 --seconds 120
	.build/release/borealis-lab bench postgresql --only failover-pg --runs 30
	.build/release/borealis-lab bench postgresql --only reader-add-pg,reader-lag-pg --scale 345
	.build/release/borealis-lab bench postgresql --only zones
	.build/release/borealis-lab bench postgresql --only disks,majority-disks --sustained-seconds 600
	.build/release/borealis-lab bench postgresql --only large,tmpfs

# Measures throughput, 30 failovers of each kind, and readers of 5 GiB, which need about 46 GB of disk space.
# The server must be installed, and the last command needs root. ENGINE=mariadb selects MariaDB.
bench-mysql: tool setup-sysbench
	.build/release/borealis-lab bench mysql --engine $(or $(ENGINE),mysql) --only deployed-,sustained-,write-only,read-write,reader-
	.build/release/borealis-lab bench mysql --engine $(or $(ENGINE),mysql) --only failover- --runs 30
	.build/release/borealis-lab bench mysql --engine $(or $(ENGINE),mysql) --only large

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
	rm -rf .build .build-*
