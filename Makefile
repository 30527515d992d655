# Build, test and packaging targets for developers and CI. `make` lists them.

PROFILE ?= dev
NEXTEST_PROFILE ?= default
# The duration of a chaos run, and the seed that reproduces its faults.
MINUTES ?= 5
SEED ?=
# Arguments for the target's program: make play ARGS="--nodes 5"
ARGS ?=
# Runs only the tests with this text in their names: make test ONLY=primary_killed
export ONLY ?=
# How many seeds `make sim` runs; 0 goes on until it is stopped.
SEEDS ?= 10000

# The quarters of the nightly tests that `make nightly-tests` runs.
SHARDS ?= 1 2 3 4
# The parts that `make nightly` runs; scripts/nightly lists them. The default is all.
PARTS ?=
# The parts that `make servers` runs.
SERVERS ?= mariadb-10.11 mariadb-11.8 mysql-8.0 mysql-8.4 mysql-9 guides

# How long each target of make fuzz runs.
SECONDS ?= 60

CACHE := $(or $(XENON_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/xenon)
TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))
BIN_DIR = $(TARGET)/$(if $(filter dev test,$(PROFILE)),debug,$(PROFILE))

# Tools that scripts/setup has just installed are not yet on the caller's PATH.
export PATH := $(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin:$(CACHE)/tools/bin

# Keep failure messages short. `make test RUST_BACKTRACE=1` adds backtraces.
export RUST_BACKTRACE := 0

# The tests find xenon and xenoncli there.
check test test-all test-rest test-hosts test-kubernetes servers guides nightly-tests nightly-packages chaos api-fuzz bench: export XENON_BIN_DIR = $(BIN_DIR)

# $(call setup,TARGET) settles the prerequisites in scripts/prerequisites, and exports their paths for the rest of the recipe.
setup = exports=$$(scripts/setup --exports $(1)) && eval "$$exports"

# $(call released,first) builds an earlier release for the tests of its stored files, unless the setup found its source missing.
released = { ! scripts/setup --find $(1)-release || scripts/released $(1); } >/dev/null

# Where `make install` puts the two programs: $(PREFIX)/sbin.
PREFIX ?= /usr/local

# The architecture for deb, dist and release: x86_64 or aarch64. The default is this machine's.
ARCH ?=

.DEFAULT_GOAL := help
.PHONY: help build install play check test test-all test-rest test-hosts test-kubernetes servers guides nightly nightly-tests nightly-packages nightly-bare chaos api-fuzz lint lint-files clippy advisories manual deb dist release bench address-moves model sim sim-scale soak fuzz setup clean-cache

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))
	@echo
	@echo '  ONLY=primary_killed runs only the tests with that text in their names.'
	@echo '  PROFILE=release builds play and the tests optimised; ARGS="…" goes to the program of play, test-all, chaos, bench, model or sim.'

build: override PROFILE := $(if $(filter file,$(origin PROFILE)),release,$(PROFILE))
build: ## Build xenon and xenoncli into bin/ (PROFILE=dev: faster build, slower executables)
	@scripts/setup build
	@cargo build --profile $(PROFILE) -p xenon
	@install -d bin
	@install -m 755 '$(BIN_DIR)/xenon' '$(BIN_DIR)/xenoncli' bin/
	@echo 'Built bin/xenon and bin/xenoncli. xenoncli reads the path of xenon.json from bin/config.path, if that file exists.'

install: ## Install the result of `make build` into PREFIX/sbin (PREFIX=/usr/local)
	@[ -x bin/xenon ] && [ -x bin/xenoncli ] || { echo 'Nothing is built yet: run make build first' >&2; exit 1; }
	install -d '$(DESTDIR)$(PREFIX)/sbin'
	install -m 755 bin/xenon bin/xenoncli '$(DESTDIR)$(PREFIX)/sbin/'

play test: override PROFILE := $(if $(filter file,$(origin PROFILE)),play,$(PROFILE))
play: ## Start a local cluster of three real servers to experiment with
	@scripts/setup play
	@server=$$(scripts/play-server $(ARGS)) && eval "set -- $$server" && \
	cargo build --profile $(PROFILE) -p xenon && \
	exec '$(BIN_DIR)/xenoncli' playground $(ARGS) "$$@"

# Some unit tests run `mysqld --print-defaults`, so they need the program, but no running server.
check: ## Check formatting, run clippy, and run the tests that start no database server
	@$(call setup,check) && \
	cargo fmt --all --check && \
	cargo clippy --workspace --all-targets -- -D warnings && \
	WITH_DOC_TESTS=1 scripts/run-tests $(PROFILE) check $(ARGS)

test: ## Test the pure crates, and the main jobs on real servers; needs only what `make play` needs
	@scripts/setup test
	@scripts/test-essential $(PROFILE)

test-all: ## Run all tests except the nightly ones
test-rest: ## Run the tests of `make test-all` that `make test` leaves out
test-rest: SELECTION = -E "not ($$(scripts/test-essential --packages | sed 's/.*/package(&)/' | paste -sd '|'))"
test-all test-rest:
	@$(call setup,test-all) && \
	WITH_DOC_TESTS=1 TMPDIR=$$(scripts/scratch) scripts/run-tests $(PROFILE) $(NEXTEST_PROFILE) $(SELECTION) \
		--test-threads "$${NEXTEST_TEST_THREADS:-$$(($$(nproc) + 1))}" $(ARGS)

test-hosts: ## Take three hosts with systemd through setup, adoption, upgrades and removal, on each server family (as root)
	@$(call setup,hosts) && \
	cargo build --profile $(PROFILE) --workspace --bins && \
	for server in $(or $(XENON_SERVER),mariadb mysql); do \
		for part in $(if $(ARGS),'','' --packages=setup --packages=adoption); do \
			XENON_BIN_DIR='$(BIN_DIR)' scripts/hosts/run '$(BIN_DIR)/hosts' --server $$server $$part $(ARGS) || exit; \
		done; \
	done

test-kubernetes: ## Test the Helm chart in a temporary, contained Kubernetes (as root; XENON_SERVER=mariadb)
	@scripts/setup kubernetes
	@scripts/kubernetes/run --check
	@server=$$(scripts/$(if $(filter mariadb,$(XENON_SERVER)),mariadb,mysql) basedir) && minio=$$(scripts/minio) && \
	cargo build --profile $(PROFILE) --workspace --bin xenon --bin xenoncli --bin kubernetes && \
	previous=$$(scripts/released previous) && \
	XENON_PREVIOUS_BIN_DIR=$$previous SERVER_BASEDIR=$$server exec scripts/kubernetes/run '$(BIN_DIR)/kubernetes' --minio "$$minio" $(ARGS)

servers: ## Repeat the main end-to-end tests on two MariaDB series and three of MySQL, then run `make guides` (SERVERS=…)
	@$(call setup,nightly) && \
	on() { \
		[ -n "$$3" ] || { echo "Cannot fetch a server for $$part" >&2; failed=1; return; }; \
		for stories in $$4; do \
			env XENON_SERVER="$$1" "$$2=$$3" scripts/run-tests $(PROFILE) $$stories $(ARGS) || failed=1; \
		done; \
	} && failed=0 && \
	for part in $(SERVERS); do case $$part in \
		mariadb-10.11) on mariadb MARIADB_BASEDIR "$$MARIADB_BASEDIR" servers ;; \
		mariadb-11.8) on mariadb MARIADB_BASEDIR "$$MARIADB_NEWER_BASEDIR" 'servers mariadb' ;; \
		mysql-8.0) on mysql MYSQL_BASEDIR "$$MYSQL_80_BASEDIR" 'servers mysql' ;; \
		mysql-8.4) on mysql MYSQL_BASEDIR "$$MYSQL_84_BASEDIR" servers ;; \
		mysql-9) on mysql MYSQL_BASEDIR "$$MYSQL_BASEDIR" any-family ;; \
		guides) $(MAKE) --no-print-directory guides || failed=1 ;; \
		*) echo "Unknown part $$part: the Makefile lists the values of SERVERS" >&2; exit 2 ;; \
	esac; done && exit $$failed

guides: ## Run the setups and fault drills of the Go tool's guides on MySQL 5.7.20 and 8.0.20 (as root)
	@$(call setup,guides) && \
	MYSQL_BASEDIR=$$MYSQL_8020_BASEDIR scripts/run-tests $(PROFILE) guides $(ARGS)

nightly: ## Run the package, host and nightly tests, other server versions and chaos, and list the results (PARTS=… MINUTES=…)
	@MAKE='$(MAKE)' MINUTES=$(if $(filter file,$(origin MINUTES)),,$(MINUTES)) scripts/nightly $(PARTS)

nightly-tests: ## Run the tests named nightly_…, in four shards of at most 55 minutes (SHARDS=2 runs one)
	@$(call setup,nightly) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	$(call released,first) && $(call released,second) && $(call released,third) && $(call released,fourth) && failed=0 && \
	for shard in $(if $(ONLY),1/1,$(SHARDS:%=%/4)); do \
		TIME_LIMIT=55m scripts/run-tests $(PROFILE) nightly --partition hash:$$shard $(ARGS) || failed=1; \
	done && exit $$failed

nightly-packages: ## Test the Debian package, its systemd unit, `cargo install`, and the artifacts of a release (as root)
	@$(call setup,packages) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	packaging/test && packaging/test-systemd && packaging/test-cargo-install
	@$(MAKE) --no-print-directory release PROFILE=$(PROFILE)
	packaging/test-release '$(TARGET)/$(PROFILE)-artifacts' --install

nightly-bare: ## Run the README's commands as an ordinary user on bare Debian 12 and 13 systems (as root)
	@scripts/setup bare
	scripts/bare/run bookworm no-sudo test play
	scripts/bare/run trixie play

chaos: ## Inject seeded random faults into a cluster of real servers (MINUTES=… SEED=… XENON_SERVER=mariadb)
	@scripts/setup chaos
	@scripts/setup --find $(or $(XENON_SERVER),mysql) >/dev/null && \
	cargo build --profile $(PROFILE) --workspace --bins && \
	exec '$(BIN_DIR)/chaos' --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

api-fuzz: ## Send generated requests to a real agent's HTTP API, and validate the responses against openapi.json
	@scripts/setup network
	@cargo build --profile $(PROFILE) -p xenon --bin xenon && \
	scripts/schemathesis $(ARGS)

lint: lint-files clippy ## Lint the Rust code, dependencies, scripts, workflows, Helm chart, manual, dashboard and driver tests, and check the ceilings and that the pure crates do no IO

clippy:
	cargo clippy --workspace --all-targets -- -D warnings

lint-files:
	@scripts/setup lint
	cargo fmt --all --check
	shellcheck scripts/prerequisites $$(grep -slE '^#!.*(bash|/sh)' scripts/* scripts/bare/* scripts/hosts/* scripts/kubernetes/* tests/tools/* packaging/* packaging/debian/* packaging/hooks/* .ci/run)
	scripts/check-purity --self-test
	scripts/check-purity
	scripts/ceilings --self-test
	scripts/ceilings
	scripts/manual
	"$$(scripts/conda-tool actionlint)"
	"$$(scripts/conda-tool cargo-deny)" check bans licenses sources
	scripts/weblint
	scripts/drivers lint
	scripts/applications lint
	helm=$$(scripts/helm) && for values in packaging/helm/xenon/ci/*.yaml; do \
		"$$helm" lint --strict --quiet packaging/helm/xenon --values "$$values" || exit; \
	done

advisories: ## Check the dependencies against the RustSec advisories, which it downloads
	"$$(scripts/conda-tool cargo-deny)" check advisories

manual: ## Build the manual into target/manual, and check its links
	@scripts/setup manual
	@scripts/manual

deb dist release: PACKAGING = PROFILE=$(if $(filter file,$(origin PROFILE)),release,$(PROFILE)) ARCH=$(ARCH)

deb: ## Build the Debian package (PROFILE=dev: quickly, not optimised)
	@scripts/setup deb
	@export $(PACKAGING) && programs=$$(packaging/compile) && packaging/pack "$$programs" deb

dist: ## Build an archive, a Debian package and an RPM with static programs (PROFILE=dev: quickly)
	@scripts/setup dist
	@export $(PACKAGING) && programs=$$(packaging/compile --static) && packaging/pack "$$programs" archive deb rpm

release: ## Build and check target/release-artifacts: the files of `make dist`, the chart, the manual, licences and checksums
	@scripts/setup dist
	@scripts/setup manual
	@$(PACKAGING) packaging/release

bench: override PROFILE = release

bench: ## Measure failover, switchover and overhead on real servers, compared with Group Replication and proxies
	@$(call setup,bench) && \
	cargo build --release -p xenon && \
	previous=$$(XENON_RELEASED_PROFILE=release scripts/released previous) && \
	cargo run --release -p xenon-benches --bin bench -- --previous "$$previous/xenon" $(ARGS)

address-moves: ## Measure how long the service address takes to move between hosts (as root)
	@scripts/setup network
	cargo run --release -p xenon-address --example moves $(ARGS)

model: ## Model-check the election crate, and verify that every mutant is caught
	@scripts/setup build
	cargo run --profile search -p xenon-checks -- $(ARGS)

sim-scale: ## Simulate elections of 3 to 511 nodes, and report their duration and message count
	cargo run --profile search -p xenon-sim -- --scale $(ARGS)

sim: ## Simulate clusters under random faults for SEEDS seeds (0: until stopped)
	cargo run --profile search -p xenon-sim -- --seeds $(SEEDS) $(ARGS)

soak: ## Simulate rarely covered faults for an hour (MINUTES=…), or until an invariant is violated
	cargo run --profile search -p xenon-sim -- --soak $(if $(filter file,$(origin MINUTES)),60,$(MINUTES)) $(ARGS)

fuzz: ## Fuzz every parser (SECONDS=60 each)
	@scripts/fuzz $(SECONDS)

setup: ## Install the missing packages and tools that `make test-all` needs
	@scripts/setup test-all

clean-cache: ## Remove the downloaded servers and tools, and the builds of earlier releases
	@scripts/mysql clean
	@scripts/mariadb clean
	@scripts/browser clean
	@scripts/weblint clean
	@scripts/drivers clean
	@scripts/applications clean
	rm -rf '$(CACHE)/tools' '$(CACHE)/promtool' '$(CACHE)/azurite' '$(CACHE)'/data-* '$(CACHE)'/released-* '$(CACHE)'/kubernetes-* '$(CACHE)'/helm-* '$(CACHE)'/minio-* '$(CACHE)'/conda-*
