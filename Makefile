# Build, test and packaging targets for developers and CI. `make` lists them.

PROFILE ?= dev
NEXTEST_PROFILE ?= default
# The duration of a chaos run, and the seed that reproduces its faults.
MINUTES ?= 5
SEED ?=
# Arguments for the target's program: make play ARGS="--nodes 5"
ARGS ?=
# How many seeds `make sim` runs; 0 goes on until it is stopped.
SEEDS ?= 10000

# The quarters of the nightly tests that `make nightly-tests` runs.
SHARDS ?= 1 2 3 4
# The parts that `make servers` runs.
SERVERS ?= mariadb-10.11 mariadb-11.8 mysql-8.0 mysql-8.4 guides

# How long each target of make fuzz runs.
SECONDS ?= 60

CACHE := $(or $(XENON_CACHE),$(or $(XDG_CACHE_HOME),$(HOME)/.cache)/xenon)
TARGET := $(abspath $(or $(CARGO_TARGET_DIR),target))
BIN_DIR = $(TARGET)/$(if $(filter dev test,$(PROFILE)),debug,$(PROFILE))

# Tools that scripts/setup has just installed are not yet on the caller's PATH.
export PATH := $(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin:$(CACHE)/tools/bin

# Keep failure messages short. `make test RUST_BACKTRACE=1` adds backtraces.
export RUST_BACKTRACE := 0

# Each WITH_… variable fetches a prerequisite and exports its path for the rest of the recipe. Tests skip themselves if a
# prerequisite is missing, except in CI (tests/skip).
WITH_MARIADB = MARIADB_BASEDIR=$$(scripts/mariadb basedir || true) && export MARIADB_BASEDIR

# The next MariaDB series, for the server upgrade test and `make servers`.
WITH_NEWER_MARIADB = MARIADB_NEWER_BASEDIR=$$(scripts/mariadb newer || true) && export MARIADB_NEWER_BASEDIR

# Earlier MySQL series, for the same purposes.
WITH_OLDER_MYSQL = export MYSQL_80_BASEDIR=$${MYSQL_80_BASEDIR:-$$(scripts/mysql older 8.0)} MYSQL_84_BASEDIR=$${MYSQL_84_BASEDIR:-$$(scripts/mysql older 8.4)}

# A headless browser for the dashboard tests.
WITH_BROWSER = XENON_BROWSER=$$(scripts/browser dir || true) && export XENON_BROWSER

# Prometheus' validator for alert rules and metrics.
WITH_PROMTOOL = PROMTOOL=$$(scripts/promtool || true) && export PROMTOOL

# An S3 server for the backup tests.
WITH_MINIO = MINIO=$$(scripts/minio || true) && export MINIO

# Helm, for the render tests of the chart.
WITH_HELM = HELM=$$(scripts/helm || true) && export HELM

# Database drivers for the client port tests.
WITH_DRIVERS = XENON_DRIVERS=$$(scripts/drivers dir || true) && export XENON_DRIVERS

# The executables of the first release, for the mixed-version tests.
WITH_RELEASED = XENON_RELEASED_BIN_DIR=$$(scripts/released || true) && export XENON_RELEASED_BIN_DIR

# The executables of the latest release, for the upgrade test.
WITH_PREVIOUS = XENON_PREVIOUS_BIN_DIR=$$(scripts/released previous $(if $(filter ci,$(NEXTEST_PROFILE)),,|| true)) && export XENON_PREVIOUS_BIN_DIR

# Where `make install` puts the two programs: $(PREFIX)/sbin.
PREFIX ?= /usr/local

# The MySQL server. The recipe fails without it.
WITH_MYSQL = MYSQL_BASEDIR=$$(scripts/mysql basedir) && export MYSQL_BASEDIR XENON_BIN_DIR='$(BIN_DIR)'

.DEFAULT_GOAL := help
.PHONY: help build install play check test test-kubernetes servers guides nightly nightly-tests nightly-packages chaos api-fuzz lint deb dist bench address-moves model sim sim-scale soak fuzz setup clean-cache

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))
	@echo
	@echo '  PROFILE=release builds play and test optimised; ARGS="…" goes to the program of play, bench, model and sim.'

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

play: override PROFILE := $(if $(filter file,$(origin PROFILE)),play,$(PROFILE))
play: ## Start a local cluster of three real servers to experiment with
	@scripts/setup play
	@$(if $(findstring mariadb,$(ARGS)),$(WITH_MARIADB),$(WITH_MYSQL)) && \
	cargo build --profile $(PROFILE) -p xenon && \
	exec '$(BIN_DIR)/xenoncli' playground $(ARGS)

# Some unit tests run `mysqld --print-defaults`, so they need the program, but no running server.
check: ## Check formatting, run clippy, and run the tests that start no database server
	@scripts/setup check
	cargo fmt --all --check
	cargo clippy --workspace --all-targets -- -D warnings
	@$(WITH_MYSQL) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	cargo test --profile $(PROFILE) --workspace --doc --quiet && \
	cargo nextest run --workspace --cargo-profile $(PROFILE) --profile check $(ARGS) && \
	scripts/skipped '$(TARGET)/nextest/check/junit.xml'

test: setup ## Run the main test suite, real servers included (`make nightly` runs the rest)
	@$(WITH_MYSQL) && $(WITH_MARIADB) && $(WITH_BROWSER) && $(WITH_PROMTOOL) && $(WITH_DRIVERS) && $(WITH_MINIO) && $(WITH_HELM) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	$(WITH_PREVIOUS) && \
	cargo test --profile $(PROFILE) --workspace --doc --quiet && \
	{ [ "$$(id -u)" = 0 ] || echo 'Not root: tests that inject network or disk faults are skipped.'; } && \
	TMPDIR=$$(scripts/scratch) cargo nextest run --workspace --cargo-profile $(PROFILE) --profile $(NEXTEST_PROFILE) \
		--test-threads "$${NEXTEST_TEST_THREADS:-$$(($$(nproc) + 1))}" && \
	scripts/skipped '$(TARGET)/nextest/$(NEXTEST_PROFILE)/junit.xml'

test-kubernetes: ## Test the Helm chart in a temporary, contained Kubernetes (as root; XENON_SERVER=mariadb)
	@scripts/setup kubernetes
	@scripts/kubernetes/run --check
	@server=$$(scripts/$(if $(filter mariadb,$(XENON_SERVER)),mariadb,mysql) basedir) && minio=$$(scripts/minio) && \
	cargo build --profile $(PROFILE) --workspace --bin xenon --bin xenoncli --bin kubernetes && \
	XENON_BIN_DIR='$(BIN_DIR)' SERVER_BASEDIR=$$server exec scripts/kubernetes/run '$(BIN_DIR)/kubernetes' --minio "$$minio" $(ARGS)

servers: setup ## Repeat the main end-to-end tests on two MariaDB series and MySQL 8.0 and 8.4, then run `make guides` (SERVERS=…)
	@$(WITH_MYSQL) && $(WITH_MARIADB) && $(WITH_NEWER_MARIADB) && $(WITH_OLDER_MYSQL) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	on() { \
		[ -n "$$3" ] || { echo "Cannot fetch a server for $$part" >&2; failed=1; return; }; \
		for stories in $$4; do \
			env XENON_SERVER="$$1" "$$2=$$3" cargo nextest run --workspace --cargo-profile $(PROFILE) --profile $$stories $(ARGS) || failed=1; \
		done; \
	} && failed=0 && \
	for part in $(SERVERS); do case $$part in \
		mariadb-10.11) on mariadb MARIADB_BASEDIR "$$MARIADB_BASEDIR" servers ;; \
		mariadb-11.8) on mariadb MARIADB_BASEDIR "$$MARIADB_NEWER_BASEDIR" 'servers mariadb' ;; \
		mysql-8.0) on mysql MYSQL_BASEDIR "$$MYSQL_80_BASEDIR" 'servers mysql' ;; \
		mysql-8.4) on mysql MYSQL_BASEDIR "$$MYSQL_84_BASEDIR" servers ;; \
		guides) $(MAKE) --no-print-directory guides || failed=1 ;; \
		*) echo "Unknown part $$part: the Makefile lists the values of SERVERS" >&2; exit 2 ;; \
	esac; done && exit $$failed

guides: setup ## Run the setups and fault drills of the Go tool's guides on MySQL 5.7.20 and 8.0.20 (as root)
	@scripts/mysql older 5.7.20 >/dev/null && scripts/mysql older 8.0.20 >/dev/null && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	MYSQL_BASEDIR=$$(scripts/mysql older 8.0.20) XENON_BIN_DIR='$(BIN_DIR)' \
		cargo nextest run --workspace --cargo-profile $(PROFILE) --profile guides $(ARGS) && \
	scripts/skipped '$(TARGET)/nextest/guides/junit.xml'

nightly: ## Run nightly-packages, nightly-tests, servers and 50 minutes of chaos (MINUTES=…), continuing after a failure
	@failed= ; \
	for part in nightly-packages nightly-tests servers; do \
		$(MAKE) --no-print-directory $$part ARGS= || failed="$$failed $$part"; \
	done; \
	$(MAKE) --no-print-directory chaos MINUTES=$(if $(filter file,$(origin MINUTES)),50,$(MINUTES)) || failed="$$failed chaos"; \
	$(MAKE) --no-print-directory chaos MINUTES=5 ARGS=--archive || failed="$$failed chaos-archive"; \
	[ -z "$$failed" ] || { echo "Failed:$$failed" >&2; exit 1; }

nightly-tests: setup ## Run the tests named nightly_…, in four shards of at most 55 minutes (SHARDS=2 runs one)
	@$(WITH_MYSQL) && $(WITH_MARIADB) && $(WITH_BROWSER) && $(WITH_PROMTOOL) && $(WITH_NEWER_MARIADB) && $(WITH_OLDER_MYSQL) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	$(WITH_RELEASED) && failed=0 && \
	for shard in $(SHARDS); do \
		timeout --foreground 55m cargo nextest run --workspace --cargo-profile $(PROFILE) --profile nightly \
			--partition hash:$$shard/4 $(ARGS) || failed=1; \
		scripts/skipped '$(TARGET)/nextest/nightly/junit.xml'; \
	done && exit $$failed

nightly-packages: ## Test the Debian package, its systemd unit, a setup of three hosts, and `cargo install`
	@scripts/setup nightly
	@$(WITH_MYSQL) && $(WITH_MARIADB) && \
	cargo build --profile $(PROFILE) --workspace --bins --tests && \
	packaging/test && packaging/test-systemd && packaging/test-cargo-install

chaos: ## Inject seeded random faults into a cluster of real servers (MINUTES=… SEED=… XENON_SERVER=mariadb)
	@scripts/setup chaos
	@$(if $(filter mariadb,$(XENON_SERVER)),$(WITH_MARIADB) XENON_BIN_DIR='$(BIN_DIR)',$(WITH_MYSQL)) && \
	cargo build --profile $(PROFILE) --workspace --bins && \
	exec '$(BIN_DIR)/chaos' --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

api-fuzz: ## Send generated requests to a real agent's HTTP API, and validate the responses against openapi.json
	@scripts/setup network
	@cargo build --profile $(PROFILE) -p xenon --bin xenon && \
	XENON_BIN_DIR='$(BIN_DIR)' scripts/schemathesis $(ARGS)

lint: ## Lint the Rust code, scripts, Helm chart, dashboard and driver tests, and check that the pure crates do no IO
	@scripts/setup lint
	cargo fmt --all --check
	shellcheck $$(grep -slE '^#!.*(bash|/sh)' scripts/* scripts/kubernetes/* tests/tools/* packaging/* packaging/debian/* .ci/run)
	scripts/check-purity --self-test
	scripts/check-purity
	scripts/weblint
	scripts/drivers lint
	helm=$$(scripts/helm) && for values in packaging/helm/xenon/ci/*.yaml; do \
		"$$helm" lint --strict --quiet packaging/helm/xenon --values "$$values" || exit; \
	done
	cargo clippy --workspace --all-targets -- -D warnings

deb: ## Build the Debian package (PROFILE=dev: quickly, not optimised)
	@scripts/setup deb
	@PROFILE=$(if $(filter file,$(origin PROFILE)),release,$(PROFILE)) packaging/build

dist: ## Build a package and an archive with static programs, for any x86-64 Linux (PROFILE=dev: quickly)
	@scripts/setup dist
	@PROFILE=$(if $(filter file,$(origin PROFILE)),release,$(PROFILE)) packaging/dist

bench: override PROFILE = release

bench: ## Measure failover, switchover and overhead on real servers, compared with Group Replication and proxies
	@scripts/setup bench
	@$(WITH_MYSQL) && $(WITH_MARIADB) && $(WITH_NEWER_MARIADB) && \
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

setup: ## Install the missing packages and tools that `make test` needs
	@scripts/setup test

clean-cache: ## Remove the downloaded servers and tools, and the builds of earlier releases
	@scripts/mysql clean
	@scripts/mariadb clean
	@scripts/browser clean
	@scripts/weblint clean
	@scripts/drivers clean
	rm -rf '$(CACHE)/tools' '$(CACHE)'/released-* '$(CACHE)'/kubernetes-* '$(CACHE)'/helm-* '$(CACHE)'/minio-*
