# run            build without optimisation and run the failover demo on six processes; ARGS=--once exits when it is done
# build          build the optimised binaries
# test           install the build tools, build, and run all tests
# verify         check formatting, lints, documentation and conventions, without changing any file
# fix            format the code and apply clippy's fixes
# test-clients   run Kafka clients against a real cluster: docs/clients.md
# test-console   lint and type-check the web console, and drive it in a browser; ARGS go to Playwright
# test-deploy    test the image, Compose files, Helm chart, monitoring and workflows, as root; ARGS go to pytest
# conformance    compare Trimaran's responses with Apache Kafka's; ARGS=--short runs CI's subset
# sim            simulate SEEDS=1 clusters with faults, each from its seed; ARGS=--help lists the options
# sim-bugs       plant known bugs, and show that the simulator catches each within SEEDS=100; ARGS select bugs
# chaos          inject faults into real processes in network namespaces, as root; ARGS go to tests/chaos/run
# bench          run the benchmarks, with ratios to a baseline from the same run; ARGS=--quick shortens them
# package        build a release archive: binaries, units, sample configuration, completions, manual pages
# image          build the container image with docker, podman or buildah; deploy/image/build lists its variables
# fuzz           fuzz every decoder and recovery for SECONDS=60 each, and print executions per second
# clean          remove the build directory and the development cluster's data

# The build directory is outside the clone, so that a second clone builds quickly.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/trimaran/target
CARGO_FLAGS := --release --locked
# The benchmarks are behind a feature, so that a plain build skips them.
WITH_BENCH := --features trimaran-tests/bench
BIN := $(CARGO_TARGET_DIR)/release
DEMO_DIR ?= .trimaran-demo
# RocksDB is compiled once for each machine and version, unless ROCKSDB_LIB_DIR names a prebuilt library.
ifndef ROCKSDB_LIB_DIR
ROCKSDB_VERSION := $(shell sed -n '/^name = "librocksdb-sys"$$/{n;s/^version = "\(.*\)"$$/\1/p}' Cargo.lock)
export ROCKSDB_LIB_DIR := $(HOME)/.cache/trimaran/rocksdb-$(ROCKSDB_VERSION)
export ROCKSDB_STATIC := 1
ROCKSDB := .ci/rocksdb "$(ROCKSDB_LIB_DIR)"
endif
# A fixed seed makes property tests reproducible. Override it to try other cases.
export PROPTEST_RNG_SEED ?= 3141592653

.PHONY: run test test-clients test-console test-deploy conformance sim sim-bugs chaos verify fix bench package image fuzz clean tools build build-tests

tools:
	@.ci/build-tools
	@$(ROCKSDB)
	@.ci/claim-build-folder "$(CARGO_TARGET_DIR)"

# The simulator enables tokio's test clock, which the released programs must not contain.
build: tools
	cargo build $(CARGO_FLAGS) --workspace --exclude trimaran-simulation --bins

# The demo checks durability, not speed, so it uses the dev profile, which compiles in a third of the time.
run: tools
	cargo build --locked --workspace --exclude trimaran-simulation --bins
	$(CARGO_TARGET_DIR)/debug/trimaran demo --data tests/data/flights.ndjson --dir $(DEMO_DIR) $(ARGS)

# The programs are built together with the tests. The tests enable more features of some dependencies, so a separate
# build would compile the workspace twice.
build-tests: export RUSTC_WRAPPER ?= $(CURDIR)/.ci/rustc-wrapper
build-tests: tools
	cargo build $(CARGO_FLAGS) --workspace $(WITH_BENCH) --bins --tests

test: build-tests
	TRIMARAN_BIN_DIR=$(BIN) cargo test $(CARGO_FLAGS) --workspace $(WITH_BENCH) --no-fail-fast

test-clients: build
	TRIMARAN_BIN_DIR=$(BIN) tests/clients/check $(ARGS)

test-console: build
	TRIMARAN_BIN_DIR=$(BIN) tests/console/check $(ARGS)

test-deploy: build
	TRIMARAN_BIN_DIR=$(BIN) tests/deploy/check $(ARGS)

conformance: build
	TRIMARAN_BIN_DIR=$(BIN) tests/conformance/check $(ARGS)

# Naming a test enables the same features as `make test`, so that both share one build.
SIM_FLAGS = $(CARGO_FLAGS) --workspace $(WITH_BENCH) --test seeds
sim: tools
	cargo build $(SIM_FLAGS) --bin simulate
	$(BIN)/simulate $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

sim-bugs: tools
	SIM_FLAGS="$(SIM_FLAGS)" tests/simulation/sim-bugs $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

chaos: build
	TRIMARAN_BIN_DIR=$(BIN) tests/chaos/run $(ARGS)

verify: tools
	cargo fmt --all --check
	cargo clippy $(CARGO_FLAGS) --workspace --all-targets $(WITH_BENCH) -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc $(CARGO_FLAGS) --workspace --no-deps --document-private-items
	cargo test $(CARGO_FLAGS) --workspace $(WITH_BENCH) --test tidy

fix:
	cargo clippy --release --workspace --all-targets --fix --allow-dirty --allow-staged
	cargo fmt --all

bench: build
	cargo bench --locked --package trimaran-commit-log --bench clean
	cargo bench --locked --package trimaran-records --bench codecs --bench validation
	cargo bench --locked --package trimaran-commit-log --bench read --bench recovery --bench synced -- $(filter --quick,$(ARGS))
	$(if $(filter --only,$(ARGS)),,TRIMARAN_BIN_DIR=$(BIN) tests/console/check --bench $(filter --quick,$(ARGS)))
	TRIMARAN_BIN_DIR=$(BIN) cargo run $(CARGO_FLAGS) --package trimaran-tests --features bench --bin bench -- $(ARGS)

package: build
	@.ci/package "$(BIN)"

image:
	@deploy/image/build

SECONDS ?= 60
fuzz: tools
	@.ci/fuzz $(SECONDS) $(ARGS)

clean:
	rm -rf "$(DEMO_DIR)" .trimaran-dev
	cargo clean
