# Makefile: builds, tests and packages Martlet. `make run` and `make test` need only Swift 6.3; they install
# missing Debian packages first.
# Belongs here: which commands run, and in which order. Never here: what a test expects.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

PACKAGES := libsqlite3-dev libssl-dev liblz4-dev libnghttp2-dev zlib1g-dev libyaml-dev pkg-config
MODULES := sqlite3 openssl liblz4 libnghttp2 zlib yaml-0.1
SOURCES := $(wildcard Package.swift Sources Tests Simulation Lab Testbed Benchmarks Fuzz)
# ARCH=arm64 on another machine cross-builds with Debian's compiler, in a build directory of its own.
CROSS := $(if $(filter aarch64,$(shell uname -m)),,$(filter arm64,$(ARCH)))
BUILD := .build$(if $(CROSS),-arm64)
CROSS_BUILD := Packaging/cross.sh build
SWIFT_BUILD := $(if $(CROSS),$(CROSS_BUILD) $(BUILD),swift build)
MARTLET := $(BUILD)/release/martlet
# The Swift runtime is linked statically, so the binary runs on hosts without Swift. Cross-module optimization saves
# an eighth of a read's CPU time. The server's modules call each other constantly, so the size limit for inlining
# across modules is raised from 20 to 300 instructions. Runtime exclusivity checks are off here, and on in the tests'
# debug builds. LLVM's IR verification only checks the compiler, and is skipped to save time.
RELEASE := -c release --static-swift-stdlib -Xswiftc -cross-module-optimization \
    -Xswiftc -Xllvm -Xswiftc -cmo-function-size-limit=300 \
    -Xswiftc -enforce-exclusivity=unchecked -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify
# A target may import only what it declares.
IMPORTS := --explicit-target-dependency-import-check error
# For the tests' builds: backtraces need only line tables, and LLVM's IR verification is skipped to save time.
LINE_TABLES := $(addprefix -Xswiftc ,-gline-tables-only -Xfrontend -disable-llvm-verify)
# Unoptimized builds compile whole modules too. A build by files is slower, and does not recompile a file when a type
# grows that the file never names, but that is stored in a type which it uses (`make rebuilds`).
WHOLE_MODULES := $(addprefix -Xswiftc , \
    -whole-module-optimization -disable-batch-mode -num-threads 2 -no-emit-module-separately-wmo) $(LINE_TABLES)
# Compiles the switches for planted bugs.
SIMULATION := -Xswiftc -DSIMULATION
UNIT_FLAGS := $(IMPORTS) $(SIMULATION) $(WHOLE_MODULES) -Xswiftc -index-ignore-system-modules
# `make test-module` and `make test-file` share one unoptimized build, which recompiles only the affected modules.
INCREMENTAL := --scratch-path .build-dev --disable-index-store $(SIMULATION) $(WHOLE_MODULES)
# `make run` and `make cluster` use an unoptimized build, unless OPTIMIZED is set.
TRIAL_BUILD := $(if $(OPTIMIZED),build,unoptimized)
TRIAL := $(if $(filter file,$(origin MARTLET)),$(if $(OPTIMIZED),$(MARTLET),.build/debug/martlet),$(MARTLET))
TRIAL_NOTICE = $(if $(filter .build/debug/martlet,$(TRIAL)),echo 'This unoptimized build is not for production or \
    measurements; "make $@ OPTIMIZED=1" runs the optimized one.')

# Tools and Python environments of the conformance tests; they are kept between runs.
export MARTLET_TOOLS ?= $(CURDIR)/.venv
PYTHON = $(MARTLET_TOOLS)/venv/bin/python
# The tests run in their own directory, so they get the programs that the caller names by absolute paths.
PROGRAMS = $(strip $(if $(OLD),MARTLET_OLD='$(abspath $(OLD))') \
    $(foreach name,KUBE_BIN MINIO ETCD_3_6 ETCD_3_7,$(if $($(name)),$(name)='$(abspath $($(name)))')))
AS_ROOT = ./as_root.sh
# Many container images disable the bytecode cache; every worker would then compile all tests again.
PYTEST = env -C Tests/Conformance PYTHONDONTWRITEBYTECODE= $(PROGRAMS) $(AS_ROOT) $(PYTHON) -m pytest -q
UNIT := .build-unit/debug/martletPackageTests.xctest --testing-library swift-testing
# The conformance tests mostly wait for elections and restarts, so it takes eight workers to keep two cores busy.
JOBS ?= 8
ROUNDS ?= 200
SECONDS_PER_TARGET ?= 60
# Keep freed memory in the process: the next world needs as much again, and page faults are expensive.
SIM := GLIBC_TUNABLES=glibc.malloc.mmap_threshold=1073741824:glibc.malloc.trim_threshold=4294967296 \
    .build-sim/release/martlet-sim
TIME ?= 60
SEED ?=
SCENARIO ?=
COUNT ?= 1000
EXPERIMENT ?= Lab/Experiments/figure16.txt
# Worlds are single-threaded, so reference counting is nonatomic, and calls into the Swift runtime are direct.
# Runtime exclusivity checks are off, unlike in the tests' debug builds; EXCLUSIVITY=checked turns them on.
EXCLUSIVITY ?= unchecked
SIM_FLAGS := $(RELEASE) $(LINE_TABLES) -Xswiftc -enable-testing $(SIMULATION) \
    -Xswiftc -Xfrontend -Xswiftc -assume-single-threaded \
    -Xswiftc -enforce-exclusivity=$(EXCLUSIVITY)

# No target with a plain name is a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9 -]*\):.*/\1/p' Makefile)

help:
	@echo 'Run:'
	@echo '  make run             build and start a single-node cluster on 127.0.0.1:2379 (FLAGS="--name=n" adds flags)'
	@echo '  make cluster         start three members with mTLS on 127.0.0.1 and print example commands'
	@echo '                       both use an unoptimized build; OPTIMIZED=1 chooses that of make build'
	@echo '  make demo-kubernetes failover demo: API servers on three members, one of which is killed (KUBE_BIN=DIR)'
	@echo 'Build and package:'
	@echo '  make build           build the release binary, $(MARTLET)'
	@echo '  make testbed         build $(MARTLET)-testbed too, which tests etcd clients under faults, and martlet-lab'
	@echo '  make deb             build packages for Debian and Ubuntu'
	@echo '  make tarball         build a self-contained archive for other Linux systems'
	@echo '  make image           build a container image'
	@echo '                       on amd64, ARCH=arm64 makes these five cross-build in .build-arm64'
	@echo '  make image-index     on amd64, build one image for amd64 and arm64'
	@echo '  make clean           remove build and test artifacts'
	@echo 'Test:'
	@echo '  make test            run lint, the unit tests, and the quick conformance tests with real clients'
	@echo '  make test-slow       run the simulator and the other conformance tests, these with the optimized binary'
	@echo '  make release-check   run every long suite below that a release must pass (PARTS="crash soak", FLAGS=--list)'
	@echo '  make test-module     run the unit tests of one MODULE=Member, built incrementally (FILTER=REGEX)'
	@echo '  make test-file       run one conformance FILE=test_lease.py, built incrementally (FILTER=WORD)'
	@echo '  make unit            run lint and all unit tests'
	@echo '  make conformance     run all conformance tests with the optimized binary'
	@echo '  make lint            check the format of Swift files; run ruff and mypy on Python files'
	@echo '  make format          format the Swift sources'
	@echo 'Long suites:'
	@echo '  make crash           kill -9 under load and check that no acknowledged write is lost (ROUNDS=200)'
	@echo '  make power-loss      test power failures and disk errors on ext4, XFS and btrfs (needs root;'
	@echo '                       STATES=2000, FLAGS=--help)'
	@echo '  make restarts        compare status --can-stop with 200 real restarts, and rotate CAs in random order'
	@echo "  make lifecycle       take clusters through an operator's actions in random order for 10 minutes (SEED=7,"
	@echo '                       FLAGS=--help); OLD=BINARY adds upgrades from that release'
	@echo '  make soak            inject every cluster fault in long loops (MARTLET_SOAK_SECONDS=600)'
	@echo '  make availability    compare with etcd what clients see while one member is sick (KUBE_BIN=DIR, FLAGS=--help)'
	@echo '  make greedy          run greedy clients for 30 minutes against members with memory limits (SEED=7, FLAGS=--help)'
	@echo '  make greedy-fleets   compare with etcd for a minute how well-behaved fleets fare under a memory limit (SEED=7)'
	@echo '  make statefulset     scale a StatefulSet at random while hosts fail (ROUNDS=100, SEED=7);'
	@echo '                       KUBE_BIN=DIR uses real Kubernetes controllers instead of emulated ones'
	@echo '  make kubernetes      test the chart, the manifests and kubeadm on a real, confined node (needs root);'
	@echo '                       IMAGE=FILE skips the build, and OLD_IMAGE=FILE is the image to upgrade from'
	@echo '  make upgrade         test a rolling upgrade under load from OLD=BINARY, and the downgrade'
	@echo '  make forwarding      check long histories through a forwarding standby; roll back 1 GB with KUBE_BIN=DIR'
	@echo '  make helm            test the chart and the failover demo with real Kubernetes controllers (KUBE_BIN=DIR)'
	@echo '  make recovery        restore 100 points from MINIO=BINARY; undo a namespace deletion with KUBE_BIN=DIR'
	@echo '  make quota-kubernetes test a prefix quota against runaway clients of a real API server (KUBE_BIN=DIR)'
	@echo '  make later-etcd      test a standby while its source is upgraded to ETCD_3_6=BINARY and ETCD_3_7=BINARY'
	@echo '  make explore         try every order of events on real Raft nodes, within bounds (STATES=500000)'
	@echo '  make archive-model   test backup and restore under random actions of operators (SEEDS=1..1000)'
	@echo '  make standby-sim     simulate a source and its standby through faults and promotions (SEEDS=1..200)'
	@echo '  make patroni         test a PostgreSQL failover with Patroni (installs both, from Debian and PyPI)'
	@echo '  make browser         test the status page in Chromium, with screenshots in .build/screenshots'
	@echo '  make v2              compare 100,000 random v2 API requests between Martlet and etcd 3.5 (SEED=7 REQUESTS=2000)'
	@echo '  make testbed-seeds   check that the testbed accuses no correct client in 50 seeds (FLAGS=--help)'
	@echo '  make testbed-pairs   run the testbed on buggy and fixed releases of real etcd clients (FLAGS=--help)'
	@echo '  make fuzz            fuzz the parsers and permission checks (SECONDS_PER_TARGET=60)'
	@echo '  make races           run the threaded unit tests and real clusters under ThreadSanitizer'
	@echo '  make test-arm64      on amd64, test the arm64 build under qemu-user; its parts are'
	@echo '                       arm64-cluster, arm64-conformance, arm64-unit and arm64-sim'
	@echo '  make library         build the DocC catalogs, and a package that depends on Raft by version'
	@echo '  make rebuilds        check that an incremental build leaves no stale code'
	@echo '  make try-packages    test install, upgrade, removal, migration from etcd and rollback on clean systems'
	@echo 'Deterministic simulation and failover experiments:'
	@echo '  make sim             simulate whole clusters with new seeds for TIME=60 seconds (FLAGS=--short adds flags);'
	@echo '                       SEED=7 SCENARIO=Simulation/Scenarios/kv.txt replays one world'
	@echo '  make sim-ledger      report which planted bugs the simulator finds, and after how many seeds'
	@echo '  make sim-twice       check determinism by running COUNT=1000 short worlds twice'
	@echo '  make sim-figures     measure the speed of the simulator'
	@echo '  make harness         run the simulator with your own clients and invariant; start from Simulation/Example'
	@echo '  make lab             run a failover experiment (EXPERIMENT=Lab/Experiments/figure16.txt, FLAGS="--trials 50")'
	@echo 'Benchmarks:'
	@echo '  make bench           run all comparisons with etcd (BENCH="-p node -r 1 -s 0.2" for a quick run);'
	@echo '                       PEER=BINARY names the etcd; KUBE_BIN=DIR adds an API server; BENCH=--help lists the parts'
	@echo '  make bench-cluster   compare throughput and latency with three members and TLS'
	@echo '  make bench-kubernetes compare bytes, CPU and memory with etcd on Kubernetes-sized objects (needs root);'
	@echo '                       KUBE_BIN=DIR adds a real API server; KUBE_BENCH=--help lists the options'
	@echo '  make bench-archive   measure the cost of continuous backup, and the speed of restore and undo'
	@echo '  make bench-standby   measure what a standby costs the clients of its etcd; follow and replace an etcd under'
	@echo '                       a real API server (KUBE_BIN=DIR; needs root)'
	@echo '  make bench-forwarding move three real API servers from etcd to a forwarding standby; measure its latency, and a'
	@echo '                       rollback of 1 GB (KUBE_BIN=DIR PEER=ETCD; needs root; BENCH=--help lists the parts)'
	@echo '  make bench-quota     measure the cost of quotas by prefix (OLD=BINARY adds an older release)'
	@echo '  make failover        compare failover time with etcd, with three members and TLS'
	@echo '  make steady          check that an hour of steady load on three members causes no election'
	@echo '                       (STEADY="-t 60" for one minute)'

# $(call install,PACKAGES); an upgrade of headers that are already installed would make every build start over.
install = echo 'installing $(1)'; \
    sudo=; [ "$$(id -u)" = 0 ] || sudo=sudo; \
    $$sudo apt-get -qq update; \
    DEBIAN_FRONTEND=noninteractive $$sudo apt-get -qq -o DPkg::Lock::Timeout=600 install -y \
    --no-install-recommends --no-upgrade $(1) >/dev/null

# Installs only what pkg-config cannot find, so a prepared machine needs no network and no root.
setup:
	@if ! pkg-config --exists $(MODULES) 2>/dev/null; then $(call install,$(PACKAGES)); fi

setup-python:
	@if ! python3 -c 'import ensurepip, venv' 2>/dev/null; then $(call install,python3-venv); fi

build: setup
	$(SWIFT_BUILD) $(RELEASE) --product martlet

testbed: build
	$(SWIFT_BUILD) $(RELEASE) --product martlet-testbed
	$(SWIFT_BUILD) $(RELEASE) --product martlet-lab

unoptimized: setup
	swift build --product martlet --disable-index-store $(WHOLE_MODULES)

run: $(TRIAL_BUILD)
	@echo
	@$(TRIAL_NOTICE)
	@echo 'Starting one node on 127.0.0.1:2379 with its data in ./default.martlet.'
	@echo 'Once it says "ready to serve client requests", try it in another terminal'
	@echo '(etcdctl is in the Debian package etcd-client):'
	@echo '    export ETCDCTL_API=3'
	@echo '    etcdctl put greeting hello'
	@echo '    etcdctl get greeting'
	@echo 'Ctrl-C stops it.'
	@echo
	@exec $(TRIAL) --data-dir=default.martlet --listen-client-urls=http://127.0.0.1:2379 \
	    --advertise-client-urls=http://127.0.0.1:2379 $(FLAGS)

# Data and certificates are kept in ./cluster.martlet for the next run.
cluster: $(TRIAL_BUILD)
	@$(TRIAL_NOTICE)
	@exec Tools/cluster.py --binary=$(TRIAL) $(FLAGS)

# Martlet is built unless MARTLET names a binary, and only after checking that all other programs exist.
demo-kubernetes:
	@Deploy/demo/kubernetes.py --check --kube-bin='$(KUBE_BIN)'
	@$(if $(filter file,$(origin MARTLET)),$(MAKE) --no-print-directory build)
	@exec Deploy/demo/kubernetes.py --kube-bin='$(KUBE_BIN)' --martlet='$(MARTLET)'

format:
	swift format --in-place --recursive --parallel $(SOURCES)

lint: setup-python
	swift format lint --strict --recursive --parallel $(SOURCES)
	Tools/lint/python.sh

# With preconditions, assertions and @testable. SPEED=quick or SPEED=slow selects the tests of `make test` or of
# `make test-slow`, here and in conformance-parallel.
unit: lint unit-build
	@$(MAKE) --no-print-directory unit-run

unit-build: setup
	MARTLET_UNIT=$(or $(SPEED),all) swift build --build-tests --scratch-path .build-unit $(UNIT_FLAGS)

# Runs the test binary directly, because `swift test` would need the build flags again.
unit-run:
	@Tools/unit.sh $(firstword $(UNIT)) $(SPEED)

# Every test runs once. Those that assert a wall-clock limit run separately, and only two at a time, because a process
# that shares two cores with seven other tests can miss any limit.
conformance: conformance-ready
	@$(MAKE) --no-print-directory --keep-going -j1 conformance-parallel conformance-timed

# The seed is printed first, so that a run that is killed shows it too.
conformance-parallel: SELECTION = -m 'not timed$(if $(SPEED), and $(SPEED))' -n $(JOBS) --dist worksteal
conformance-timed: SELECTION = -m 'timed' -n 2 --dist worksteal
conformance-parallel conformance-timed:
	@export MARTLET_CRASH_SEED=$${MARTLET_CRASH_SEED:-$$SRANDOM}; \
	echo "The kill -9 tests run with MARTLET_CRASH_SEED=$$MARTLET_CRASH_SEED."; \
	$(PYTEST) --durations=15 $(SELECTION)

conformance-ready: testbed conformance-tools

conformance-tools:
	Tests/Conformance/tools.sh --etcd
	Tools/lint/python.sh --install

test: setup setup-python
	@Tools/gate.sh quick

test-slow: setup setup-python
	@Tools/gate.sh slow

release-check: setup-python
	@PYTHONPATH=Tools exec python3 -m release $(PARTS) $(FLAGS) --without $(WITHOUT)

library rebuilds: setup
	Tools/release/$@.sh

TESTED_MODULES = $(sort Fuzz $(patsubst Tests/%Tests,%,$(wildcard Tests/*Tests)))
test-module: setup
	$(if $(filter $(TESTED_MODULES),$(MODULE)),,$(error MODULE must be one of: $(TESTED_MODULES)))
	MARTLET_MODULES=$(MODULE) MARTLET_TEST_INDEX="$$(swift build --show-bin-path $(INCREMENTAL))/index/store" \
	    swift build --build-tests $(INCREMENTAL)
	$(subst .build-unit,.build-dev,$(UNIT)) $(if $(FILTER),--filter '$(FILTER)')

test-file: setup setup-python conformance-tools
	$(if $(wildcard Tests/Conformance/$(or $(notdir $(FILE)),none)),,$(error FILE must name a file in Tests/Conformance))
	swift build --product martlet $(INCREMENTAL)
	$(if $(findstring testbed,$(FILE)),swift build --product martlet-testbed $(INCREMENTAL))
	$(if $(findstring test_lab,$(FILE)),swift build --product martlet-lab $(INCREMENTAL))
	MARTLET_BIN='$(CURDIR)/.build-dev/debug/martlet' \
	    $(PYTEST) $(notdir $(FILE)) $(if $(FILTER),-k '$(FILTER)') $(FLAGS)

crash: build
	Tests/Conformance/tools.sh
	$(PYTHON) Tests/Conformance/crash.py --rounds $(ROUNDS)

# Without as_root.sh: a user namespace cannot mount loop devices, and each scenario makes its own namespaces.
power-loss: STATES = 2000
power-loss: build
	Tests/Conformance/tools.sh --etcd
	@if ! hash mkfs.ext4 mkfs.xfs cc 2>/dev/null; then $(call install,e2fsprogs xfsprogs gcc libc6-dev); fi
	cd Tests/Conformance && $(PYTHON) -m power --states $(STATES) $(FLAGS)

# The long fault tests run the shipped default, which the test clusters of `make test` disable.
soak upgrade recovery patroni: export MARTLET_FAST_FAILOVER = 1

restarts: build
	Tests/Conformance/tools.sh --etcd
	$(PYTEST) --target $@ -n 4 -rfEsP

# Martlet is built unless MARTLET names a binary.
lifecycle: $(if $(filter file,$(origin MARTLET)),build)
	Tests/Conformance/tools.sh --etcd
	cd Tests/Conformance && ./as_root.sh $(PYTHON) -m lifecycle --martlet '$(abspath $(MARTLET))' \
	    $(if $(OLD),--old '$(abspath $(OLD))') $(if $(or $(SEED),$(SEEDS)),--seeds $(or $(SEED),$(SEEDS))) $(FLAGS)

soak: build
	Tests/Conformance/tools.sh
	$(PYTEST) --target $@ -s

GO_CLIENTS = $(or $(PEER_PREFIX),$(HOME)/.cache/etcd-peer)/bin/availability-clients
$(GO_CLIENTS): Tests/Conformance/availability/clients.go $(wildcard Benchmarks/*/*.go)
	Benchmarks/setup.sh

go-tools: $(GO_CLIENTS)

# Martlet is built unless MARTLET names a binary. Each cell runs under an as_root.sh of its own.
availability: RESULTS = .build/availability
availability: $(if $(filter file,$(origin MARTLET)),build) $(GO_CLIENTS)
	Tests/Conformance/tools.sh --etcd
	PYTHONPATH=Tests/Conformance $(PYTHON) -m availability --results '$(RESULTS)' --martlet '$(MARTLET)' \
	    --etcd '$(or $(PEER),$(MARTLET_TOOLS)/bin/etcd-3.5)' --go-clients '$(GO_CLIENTS)' \
	    $(if $(KUBE_BIN),--kube-bin '$(KUBE_BIN)') $(FLAGS)

FLEETS = cd Tests/Conformance && ./as_root.sh $(PYTHON) -m greedy.parity $(if $(SEED),--seed $(SEED))

greedy: FLEET_SECONDS = 600
greedy: build
	Tests/Conformance/tools.sh --etcd
	cd Tests/Conformance && ./as_root.sh $(PYTHON) -m greedy --seconds 1800 $(if $(SEED),--seed $(SEED)) $(FLAGS)
	$(if $(filter --help,$(FLAGS)),,$(FLEETS) --seconds $(FLEET_SECONDS))

greedy-fleets: build
	Tests/Conformance/tools.sh --etcd
	$(FLEETS) $(FLAGS)

statefulset: ROUNDS = 100
statefulset: build
	Tests/Conformance/tools.sh
	cd Tests/Conformance && ./as_root.sh $(PYTHON) scaling.py --rounds $(ROUNDS) $(if $(SEED),--seed $(SEED)) \
	    $(if $(KUBE_BIN),--kube-bin '$(abspath $(KUBE_BIN))')

kubernetes: $(if $(IMAGE),,image)
	@if ! { hash ip curl && [ -x /usr/bin/python3 ]; } 2>/dev/null; then $(call install,iproute2 curl python3); fi
	Tests/Kubernetes/run.sh $(or $(IMAGE),"$$(ls -t .build/packages/martlet-*-image-amd64.tar | sed -n 1p)") $(OLD_IMAGE)

upgrade later-etcd: build
	Tests/Conformance/tools.sh --etcd
	$(PYTEST) --target $@ -s

explore: STATES = 500000
explore: unit-build
	MARTLET_EXPLORE_STATES=$(STATES) $(UNIT) --filter ExplorationTests/deep

archive-model: SEEDS = 1..1000
archive-model: unit-build
	MARTLET_SEEDS=$(SEEDS) $(UNIT) --filter OperatorModelTests

standby-sim: SEEDS = 1..200
standby-sim: unit-build
	MARTLET_SEEDS=$(SEEDS) $(UNIT) --filter StandbySimulationTests

recovery: build
	Tests/Conformance/tools.sh
	$(PYTEST) --target $@ -s

# The rollback keeps eight copies of 1 GB, which do not fit the file system in memory of as_root.sh.
forwarding: export TMPDIR ?= /var/tmp
forwarding helm quota-kubernetes: build
	Tests/Conformance/tools.sh --etcd
	$(PYTEST) --target $@ -s

# Without as_root.sh: under root, PostgreSQL runs as the user `postgres`, which a user namespace does not have.
patroni: AS_ROOT =
patroni: build
	Tests/Conformance/tools.sh --etcd
	Tests/Conformance/tools.sh --patroni
	$(PYTEST) --target $@

# The screenshots are kept, so that somebody can look at them.
browser: build
	Tests/Conformance/tools.sh --browser
	MARTLET_SCREENSHOTS='$(CURDIR)/.build/screenshots' $(PYTEST) --target $@

v2: REQUESTS = 100000
v2: build
	Tests/Conformance/tools.sh --etcd
	MARTLET_V2_REQUESTS=$(REQUESTS) MARTLET_V2_SEED=$(or $(SEED),22) $(PYTEST) --target $@

testbed-seeds: testbed
	Tests/Conformance/tools.sh
	$(PYTHON) Tests/Conformance/samples.py $(FLAGS)

testbed-pairs: testbed
	Tests/Conformance/tools.sh
	$(PYTHON) Tests/Conformance/released/pairs.py $(FLAGS)

# Rebuilds the server with coverage, which is too slow for `make test`; there, FuzzTests run fixed inputs instead.
fuzz-build: setup
	MARTLET_FUZZ=1 swift build -c release $(LINE_TABLES) --scratch-path .build-fuzz

fuzz: fuzz-build
	Fuzz/run.sh $(SECONDS_PER_TARGET)

races-build: setup
	Tests/Races/run.sh build $(UNIT_FLAGS)

races: races-build
	Tests/Races/run.sh unit
	Tests/Races/run.sh conformance

# A release build with testable imports and the switches for planted bugs.
sim-build: setup
	swift build $(SIM_FLAGS) --product martlet-sim --scratch-path .build-sim

sim: sim-build
	$(SIM) --time $(TIME) $(if $(SEED),--seed $(SEED)) $(if $(SCENARIO),--scenario $(SCENARIO)) \
	    $(FLAGS)

# Uses a release build, because the example's worlds run 24 times slower in a debug build.
harness: setup
	swift build $(SIM_FLAGS) --product lock-example --scratch-path .build-sim
	$(subst martlet-sim,lock-example,$(SIM)) --time $(TIME) $(if $(SEED),--seed $(SEED)) $(FLAGS)

sim-figures: sim-build
	$(SIM) --figures

sim-twice: sim-build
	$(SIM) --short --twice --keep-going --no-minimise --no-files --count $(COUNT) \
	    $(if $(SEED),--from $(SEED))

sim-ledger: LEDGER = Simulation/Ledger.md
sim-ledger: TIME = 300
sim-ledger: sim-build
	$(SIM) --ledger $(LEDGER) --time $(TIME)

# Builds in seconds, because it needs only the consensus core.
lab:
	swift build -c release -Xswiftc -cross-module-optimization --product martlet-lab --scratch-path .build-lab
	.build-lab/release/martlet-lab $(EXPERIMENT) $(FLAGS)

# The benchmarks build Martlet unless MARTLET names a binary, and install etcd 3.5 unless PEER names one.
SERVERS = $(if $(PEER),-e '$(PEER)') $(if $(filter command line,$(origin MARTLET)),-m '$(MARTLET)')

bench: setup
	Benchmarks/suite.py $(SERVERS) $(if $(KUBE_BIN),--kube-bin '$(KUBE_BIN)') $(BENCH)

bench-cluster: setup
	Benchmarks/run.sh -c 3ntls-split $(SERVERS) $(BENCH)

bench-kubernetes:
	Benchmarks/kubebench.py $(SERVERS) $(if $(KUBE_BIN),--kube-bin '$(KUBE_BIN)') $(KUBE_BENCH)

bench-archive: build go-tools
	Benchmarks/archive.py $(MARTLET) $(BENCH)

bench-standby: build
	Tests/Conformance/tools.sh --etcd
	$(PYTHON) Benchmarks/standby.py --martlet $(MARTLET) --kube-bin '$(KUBE_BIN)' \
	    --store '$(or $(PEER),$(MARTLET_TOOLS)/bin/etcd-3.5)' $(BENCH)
	$(PYTHON) Benchmarks/standby_impact.py --martlet $(MARTLET) \
	    --store '$(or $(PEER),$(MARTLET_TOOLS)/bin/etcd-3.5)' $(IMPACT)

bench-forwarding: build
	Tests/Conformance/tools.sh --etcd
	$(PYTHON) Benchmarks/forwarding.py --martlet $(MARTLET) --kube-bin '$(KUBE_BIN)' \
	    --store '$(or $(PEER),$(MARTLET_TOOLS)/bin/etcd-3.5)' --etcdctl '$(MARTLET_TOOLS)/bin/etcdctl-3.5' $(BENCH)

bench-quota: build
	@if ! hash valgrind 2>/dev/null; then $(call install,valgrind); fi
	Tests/Conformance/tools.sh
	$(PYTHON) Benchmarks/quota.py $(MARTLET) $(if $(OLD),--old '$(OLD)') $(BENCH)

failover: setup
	Benchmarks/failover.sh $(FAILOVER)

steady: setup
	Benchmarks/steady.sh $(STEADY)

# The results are in .build/packages, or in .build-arm64/packages after a cross build.
deb tarball image: testbed
	Packaging/$@.sh $(BUILD)/release/martlet $(BUILD)/packages

image-index:
	$(MAKE) --no-print-directory image ARCH=amd64
	$(MAKE) --no-print-directory image ARCH=arm64
	version=$$(.build/release/martlet --version | sed -n 's/^martlet Version: //p'); \
	Packaging/index.py .build/packages/martlet-$$version-image.tar .build/packages/martlet-$$version-image-amd64.tar \
	    .build-arm64/packages/martlet-$$version-image-arm64.tar

test-arm64: arm64-cluster arm64-conformance arm64-unit arm64-sim

arm64-build:
	$(MAKE) --no-print-directory tarball ARCH=arm64

arm64-cluster: build arm64-build
	Tests/arm64.sh cluster

arm64-conformance: arm64-build
	Tests/arm64.sh conformance

# Debian lacks the library of Swift Testing's overlay for Foundation, which these tests do not use.
arm64-unit:
	MARTLET_UNIT=1 MARTLET_MODULES=Raft,Storage $(CROSS_BUILD) .build-arm64-unit --build-tests $(UNIT_FLAGS) \
	    -Xswiftc -Xfrontend -Xswiftc -disable-cross-import-overlays
	Tests/arm64.sh unit

arm64-sim: sim-build
	$(CROSS_BUILD) .build-arm64-sim $(SIM_FLAGS) -debug-info-format none --product martlet-sim
	Tests/arm64.sh sim $(SEED)

# Creates Debian root file systems, which takes minutes and needs root.
try-packages: deb tarball image
	Tests/Conformance/tools.sh --etcd
	$(PROGRAMS) Packaging/try.sh $(SUITES)

# Data directories are kept. The development container's volumes can only be emptied.
clean:
	for each in .build .build-* .venv; do \
	    if mountpoint -q "$$each"; then find "$$each" -mindepth 1 -delete; else rm -rf "$$each"; fi; done
	find . \( -name __pycache__ -o -name .pytest_cache \) -prune -exec rm -rf {} +
