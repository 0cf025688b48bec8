# run     build without optimisation, start a cluster of six processes, show that it loses nothing; ARGS=--once to end by itself
# build   the programs, optimised
# test    everything needed to pass the tests, and the tests
# verify  the gate: format, lints, documentation, house rules; writes nothing into the tree
# fix     what a machine can put right: format and simple lints
# test-clients   Kafka's clients at a cluster of real processes: docs/clients.md
# conformance    the same requests to Apache Kafka and to Trimaran, compared; ARGS=--short for CI's form
# bench   the figures, with ratios against a baseline of the same run; ARGS=--quick for a short one
# package a release archive: programs, units, sample configuration, completion, manual pages
# fuzz    every decoder and recovery against a fuzzer, SECONDS=60 each; prints executions per second
# clean   the build folder and the development cluster's data

# Outside the clone, so a second clone is quick.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/trimaran/target
CARGO_FLAGS := --release --locked
# Whoever only runs a cluster need not compile the benchmarks.
WITH_BENCH := --features trimaran-tests/bench
BIN := $(CARGO_TARGET_DIR)/release
DEMO_DIR ?= .trimaran-demo
# RocksDB is compiled once for each machine and version, unless a library is named.
ifndef ROCKSDB_LIB_DIR
ROCKSDB_VERSION := $(shell sed -n '/^name = "librocksdb-sys"$$/{n;s/^version = "\(.*\)"$$/\1/p}' Cargo.lock)
export ROCKSDB_LIB_DIR := $(HOME)/.cache/trimaran/rocksdb-$(ROCKSDB_VERSION)
export ROCKSDB_STATIC := 1
ROCKSDB := .ci/rocksdb "$(ROCKSDB_LIB_DIR)"
endif
# The cases of property tests, the same for everybody; another number tries others.
export PROPTEST_RNG_SEED ?= 3141592653

.PHONY: run test test-clients conformance verify fix bench package fuzz clean tools build

tools:
	@.ci/build-tools
	@$(ROCKSDB)
	@.ci/claim-build-folder "$(CARGO_TARGET_DIR)"

build: tools
	cargo build $(CARGO_FLAGS) --workspace --bins

# What gets lost does not depend on speed, so programs that compile in a third of the time will do.
run: tools
	cargo build --locked --workspace --bins
	$(CARGO_TARGET_DIR)/debug/trimaran demo --data tests/data/flights.ndjson --dir $(DEMO_DIR) $(ARGS)

test: build
	TRIMARAN_BIN_DIR=$(BIN) cargo test $(CARGO_FLAGS) --workspace $(WITH_BENCH) --no-fail-fast

test-clients: build
	TRIMARAN_BIN_DIR=$(BIN) tests/clients/check $(ARGS)

conformance: build
	TRIMARAN_BIN_DIR=$(BIN) tests/conformance/check $(ARGS)

verify: tools
	cargo fmt --all --check
	cargo clippy $(CARGO_FLAGS) --workspace --all-targets $(WITH_BENCH) -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc $(CARGO_FLAGS) --workspace --no-deps --document-private-items
	cargo test $(CARGO_FLAGS) --package trimaran-tests --test tidy

fix:
	cargo clippy --release --workspace --all-targets --fix --allow-dirty --allow-staged
	cargo fmt --all

bench: build
	cargo bench --locked --package trimaran-commit-log --bench clean
	cargo bench --locked --package trimaran-records --bench codecs
	cargo bench --locked --package trimaran-commit-log --bench read --bench recovery --bench synced -- $(filter --quick,$(ARGS))
	TRIMARAN_BIN_DIR=$(BIN) cargo run $(CARGO_FLAGS) --package trimaran-tests --features bench --bin bench -- $(ARGS)

package: build
	@.ci/package "$(BIN)"

SECONDS ?= 60
fuzz: tools
	@.ci/fuzz $(SECONDS) $(ARGS)

clean:
	rm -rf "$(DEMO_DIR)" .trimaran-dev
	cargo clean
