# Makefile: the commands of this repository. `make run` and `make test` need nothing prepared but
# Swift 6.3: what is missing of Debian's packages is installed first.
# Belongs here: what is run in which order. Never here: what a test expects.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

PACKAGES := libsqlite3-dev libssl-dev liblz4-dev libnghttp2-dev zlib1g-dev libyaml-dev pkg-config
MODULES := sqlite3 openssl liblz4 libnghttp2 zlib yaml-0.1
SOURCES := $(wildcard Package.swift Sources Tests Simulation Lab Benchmarks Fuzz)
MARTLET := .build/release/martlet
# Swift's libraries are linked in, so that the binary runs where Swift is not installed. Optimised across modules a
# read costs an eighth less CPU (Documentation/Benchmarks.md); functions of up to 300 instructions instead of 20 can be
# inlined so, for the server's modules call each other all the time. Overlapping accesses to one variable are looked for
# in the tests' debug builds, not at each access of a class's field here.
RELEASE := -c release --static-swift-stdlib -Xswiftc -cross-module-optimization \
    -Xswiftc -Xllvm -Xswiftc -cmo-function-size-limit=300 \
    -Xswiftc -enforce-exclusivity=unchecked
# A target may import only what it declares.
IMPORTS := --explicit-target-dependency-import-check error
# `make unit` compiles each module in one go: in batches of files each batch reads the whole module again, and expands
# the macros of all its tests. So it has a folder of its own, and `swift test` keeps compiling only what changed. Line
# tables are all that a backtrace needs, and LLVM need not check what the compiler hands it.
UNIT_FLAGS := --scratch-path .build-unit $(IMPORTS) $(addprefix -Xswiftc ,-DSIMULATION \
    -whole-module-optimization -disable-batch-mode -num-threads 2 -no-emit-module-separately-wmo \
    -gline-tables-only -index-ignore-system-modules -Xfrontend -disable-llvm-verify)

# Tools and Python environments of the conformance tests; they stay between runs.
export MARTLET_TOOLS ?= $(CURDIR)/.venv
PYTHON = $(MARTLET_TOOLS)/venv/bin/python
PYTEST = ./as_root.sh $(PYTHON) -m pytest
# The conformance tests that belong to `make test`.
GATE := not slow and not soak
UNIT := .build-unit/debug/martletPackageTests.xctest --testing-library swift-testing
# The conformance tests mostly wait, for elections and restarts: four times as many as processors keep two busy.
JOBS ?= 8
ROUNDS ?= 200
SECONDS_PER_TARGET ?= 60
# A world gives back its memory, and the next one wants as much: fresh pages are dear.
SIM := GLIBC_TUNABLES=glibc.malloc.mmap_threshold=1073741824:glibc.malloc.trim_threshold=4294967296 \
    .build-sim/release/martlet-sim
TIME ?= 60
SEED ?=
SCENARIO ?=
COUNT ?= 1000
EXPERIMENT ?= Lab/Experiments/figure16.txt
# Worlds have one thread: references are counted without atomic instructions, and calls into Swift's runtime are
# direct. Overlapping accesses to one variable are looked for in the debug builds of the tests, not here
# (EXCLUSIVITY=checked looks for them here, too).
EXCLUSIVITY ?= unchecked
SIM_FLAGS := $(RELEASE) -Xswiftc -enable-testing -Xswiftc -DSIMULATION \
    -Xswiftc -Xfrontend -Xswiftc -assume-single-threaded \
    -Xswiftc -enforce-exclusivity=$(EXCLUSIVITY)

.PHONY: help setup setup-python build run cluster demo-kubernetes format lint \
        unit unit-build unit-run conformance conformance-ready test crash soak statefulset upgrade patroni v2 \
        fuzz bench bench-cluster failover steady sim sim-build sim-figures \
        sim-ledger sim-twice harness lab deb tarball image try-packages clean

help:
	@echo 'make run     build and start one node on 127.0.0.1:2379 (FLAGS="--name=n" adds flags)'
	@echo 'make cluster start three nodes with TLS on 127.0.0.1, and say how to use them'
	@echo 'make demo-kubernetes KUBE_BIN=DIR  API servers on three members, one of which is killed'
	@echo 'make test    make lint, unit tests, conformance tests with real clients'
	@echo 'make build   the release binary $(MARTLET)'
	@echo 'make unit    the unit tests alone; make conformance: the others alone'
	@echo 'make crash   kill -9 under load, ROUNDS=200 times, checking that nothing is lost'
	@echo 'make soak    every fault of a cluster in long loops (MARTLET_SOAK_SECONDS=600)'
	@echo 'make statefulset  a StatefulSet is scaled at random while machines fail, ROUNDS=100 (SEED=7)'
	@echo '             (KUBE_BIN=DIR: by the controllers of Kubernetes instead of played ones)'
	@echo 'make upgrade OLD=BINARY  a rolling upgrade from that release under load, and the downgrade'
	@echo 'make patroni Patroni fails a real PostgreSQL over (installs both from Debian)'
	@echo 'make v2      100,000 random requests to API v2 of Martlet and of etcd 3.5: the same answers (SEED=7)'
	@echo 'make fuzz    fuzz parsers and permissions, SECONDS_PER_TARGET=60'
	@echo 'make sim     whole clusters under virtual time, TIME=60 seconds of fresh seeds'
	@echo '             (SEED=7 SCENARIO=Simulation/Scenarios/kv.txt replays one, FLAGS=--short adds flags)'
	@echo 'make sim-ledger  which planted bugs the simulator finds, and after how many seeds'
	@echo 'make sim-twice  whether COUNT=1000 short worlds run the same a second time'
	@echo 'make sim-figures  how fast the simulator is'
	@echo 'make harness  the simulator with clients and a rule of your own: begin with Simulation/Example'
	@echo 'make lab     an experiment on failover, EXPERIMENT=Lab/Experiments/figure16.txt (FLAGS="--trials 50")'
	@echo 'make bench   Martlet and etcd side by side (BENCH="-r 1 -s 0.2 -k 0": a quick look)'
	@echo 'make bench-cluster, make failover   the same with three nodes and TLS'
	@echo 'make steady  an hour of steady load on three nodes: no election (STEADY="-t 60": a minute)'
	@echo 'make deb     packages for Debian and Ubuntu; make tarball, make image: for other systems, for containers'
	@echo 'make try-packages  installs them on new machines, upgrades, removes, moves from etcd and back'
	@echo 'make lint    check the format of Swift files; run ruff and mypy on Python files'
	@echo 'make format  rewrite the sources in the one format'
	@echo 'make clean   remove what building and testing left here'

# $(call install,PACKAGES)
install = echo 'installing $(1)'; \
    sudo=; [ "$$(id -u)" = 0 ] || sudo=sudo; \
    $$sudo apt-get -qq update; \
    DEBIAN_FRONTEND=noninteractive $$sudo apt-get -qq install -y --no-install-recommends $(1) >/dev/null

# Installs only what pkg-config cannot find, so a prepared machine needs no network and no root.
setup:
	@if ! pkg-config --exists $(MODULES) 2>/dev/null; then $(call install,$(PACKAGES)); fi

setup-python:
	@if ! python3 -c 'import ensurepip, venv' 2>/dev/null; then $(call install,python3-venv); fi

build: setup
	swift build $(RELEASE) --product martlet

run: build
	@echo
	@echo 'Starting one node on 127.0.0.1:2379 with its data in ./default.martlet.'
	@echo 'Once it says "ready to serve client requests", try it in another terminal'
	@echo '(etcdctl is in the Debian package etcd-client):'
	@echo '    export ETCDCTL_API=3'
	@echo '    etcdctl put greeting hello'
	@echo '    etcdctl get greeting'
	@echo 'Ctrl-C stops it.'
	@echo
	@exec $(MARTLET) --data-dir=default.martlet --listen-client-urls=http://127.0.0.1:2379 \
	    --advertise-client-urls=http://127.0.0.1:2379 $(FLAGS)

# Data and certificates stay in ./cluster.martlet for the next time.
cluster: build
	@exec Tools/cluster.py --binary=$(MARTLET) $(FLAGS)

# Martlet is built unless MARTLET names a binary, and only once all other programs are there.
demo-kubernetes:
	@Deploy/demo/kubernetes.py --check --kube-bin='$(KUBE_BIN)'
	@$(if $(filter file,$(origin MARTLET)),$(MAKE) --no-print-directory build)
	@exec Deploy/demo/kubernetes.py --kube-bin='$(KUBE_BIN)' --martlet='$(MARTLET)'

format:
	swift format --in-place --recursive --parallel $(SOURCES)

lint: setup-python
	swift format lint --strict --recursive --parallel $(SOURCES)
	Tools/lint/python.sh

# With preconditions, assertions and @testable; the binary that real clients meet is release.
unit: unit-build
	@$(MAKE) --no-print-directory unit-run

unit-build: setup lint
	MARTLET_UNIT=1 swift build --build-tests $(UNIT_FLAGS)

# Not by `swift test`, which would need the build's flags once more.
unit-run:
	$(UNIT)
	MARTLET_PLANT=1 $(UNIT) --filter HarnessExampleTests

# Every test runs once. Those that assert a wall-clock limit run last and serially, because a process that shares two
# cores with seven other tests can miss any limit. The seed is printed first, so that a run that is killed shows it too.
conformance: conformance-ready
	@cd Tests/Conformance; \
	export MARTLET_CRASH_SEED=$${MARTLET_CRASH_SEED:-$$SRANDOM}; \
	echo "The kill -9 tests run with MARTLET_CRASH_SEED=$$MARTLET_CRASH_SEED."; \
	status=0; \
	$(PYTEST) -q -m 'not timed and $(GATE)' -n $(JOBS) --dist worksteal || status=$$?; \
	$(PYTEST) -q -m 'timed and $(GATE)' || status=$$?; \
	exit $$status

conformance-ready: build
	Tests/Conformance/tools.sh --etcd
	Tools/lint/python.sh --install

# A build of whole modules often has work for one processor only: the release build takes what that of the unit tests
# leaves, and ends beside their run. The output of that run comes last: all of it if a test failed, and then which.
# Installing tools mostly waits, so it begins at once, if it need not ask for a password. It is never broken off: half a
# package could be left. `conformance-ready` repeats both steps whose output is not shown, and so says what went wrong.
test: setup setup-python
	@{ if [ "$$(id -u)" = 0 ] || sudo -n true; then Tests/Conformance/tools.sh --etcd; fi; } >/dev/null 2>&1 &
	swift package resolve
	@nice -n 15 $(MAKE) build >/dev/null 2>&1 & release=$$!; \
	trap 'kill $$(jobs -p) 2>/dev/null || true' EXIT; \
	$(MAKE) --no-print-directory unit-build; \
	unit=0; nice -n 15 $(MAKE) --no-print-directory unit-run > .build/unit.txt 2>&1 || unit=$$?; \
	wait $$release || true; \
	conformance=0; $(MAKE) --no-print-directory conformance || conformance=$$?; \
	if [ $$unit = 0 ]; then grep 'Test run with' .build/unit.txt; else \
	    cat .build/unit.txt; echo 'What failed of the unit tests:'; \
	    grep '✘.* recorded' .build/unit.txt || echo 'a process, see above'; \
	fi; \
	[ $$unit$$conformance = 00 ]

crash: build
	Tests/Conformance/tools.sh
	$(PYTHON) Tests/Conformance/crash.py --rounds $(ROUNDS)

# Its second run is that of etcdctl's own checks of speed and size, which take minutes.
soak: build
	Tests/Conformance/tools.sh
	cd Tests/Conformance && $(PYTEST) -q -s -m soak
	cd Tests/Conformance && $(PYTEST) -q -m slow test_etcdctl_more.py

statefulset: ROUNDS = 100
statefulset: build
	Tests/Conformance/tools.sh
	cd Tests/Conformance && ./as_root.sh $(PYTHON) scaling.py --rounds $(ROUNDS) $(if $(SEED),--seed $(SEED)) \
	    $(if $(KUBE_BIN),--kube-bin '$(abspath $(KUBE_BIN))')

upgrade: build
	Tests/Conformance/tools.sh --etcd
	cd Tests/Conformance && MARTLET_OLD='$(abspath $(OLD))' $(PYTEST) -q -s -m slow test_rolling_upgrade.py

# Not by as_root.sh: as root PostgreSQL runs as the user `postgres`, whom a user namespace lacks.
patroni: build
	Tests/Conformance/tools.sh --patroni
	cd Tests/Conformance && $(PYTHON) -m pytest -q -m slow test_patroni.py

v2: build
	Tests/Conformance/tools.sh --etcd
	cd Tests/Conformance && MARTLET_V2_REQUESTS=100000 MARTLET_V2_SEED=$(or $(SEED),22) $(PYTEST) -q test_v2_random.py

# Builds the server once more, with coverage: too long for `make test`, whose FuzzTests do the same with fixed inputs.
fuzz: setup
	Fuzz/run.sh $(SECONDS_PER_TARGET)

# Release code with its inner parts in reach, and with the switches for planted bugs.
sim-build: setup
	swift build $(SIM_FLAGS) --product martlet-sim --scratch-path .build-sim

sim: sim-build
	$(SIM) --time $(TIME) $(if $(SEED),--seed $(SEED)) $(if $(SCENARIO),--scenario $(SCENARIO)) \
	    $(FLAGS)

# The example's worlds are those of a release build: in one for tests they run 24 times slower.
harness: setup
	swift build $(SIM_FLAGS) --product lock-example --scratch-path .build-sim
	$(subst martlet-sim,lock-example,$(SIM)) --time $(TIME) $(if $(SEED),--seed $(SEED)) $(FLAGS)

sim-figures: sim-build
	$(SIM) --figures

sim-twice: sim-build
	$(SIM) --short --twice --keep-going --no-minimise --no-files --count $(COUNT) \
	    $(if $(SEED),--from $(SEED))

sim-ledger: sim-build
	$(SIM) --ledger Documentation/Ledger.md --time $(TIME)

# Built in seconds: it needs the consensus core alone.
lab:
	swift build -c release --product martlet-lab --scratch-path .build-lab
	.build-lab/release/martlet-lab $(EXPERIMENT) $(FLAGS)

bench: setup
	Benchmarks/run.sh $(BENCH)

bench-cluster: setup
	Benchmarks/run.sh -c 3ntls-split $(BENCH)

failover: setup
	Benchmarks/failover.sh $(FAILOVER)

steady: setup
	Benchmarks/steady.sh $(STEADY)

# What is made is in .build/packages.
deb tarball image: build
	Packaging/$@.sh

# In root file systems of Debian, which take minutes and root.
try-packages: deb tarball image
	Packaging/try.sh $(SUITES)

# Databases stay.
clean:
	rm -rf .build .build-* .venv
	find . \( -name __pycache__ -o -name .pytest_cache \) -prune -exec rm -rf {} +
