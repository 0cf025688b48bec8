# run            run the failover demo on six processes; ARGS=--once exits when it is done
# build-programs build the unoptimised program, which takes less than half as long
# build          build the optimised program, with links for its other names
# test           install the tools, build, and run the Rust tests; ONLY=name selects tests by a part of their name, and SKIP=name omits them
# test-all       run every suite in its long form, as root, on the optimised programs or on those in PROGRAMS=DIR
# verify         check formatting, lints, documentation and conventions, without changing any file
# fix            format the code and apply clippy's fixes
# test-clients   run Kafka clients against a real cluster: docs/reference/tested.md
# test-console   lint and type-check the web console, and drive it in a browser; ARGS go to Playwright
# test-deploy    test the image, Compose files, Helm chart, monitoring, workflows, proxies, examples and generated clients, as root; ARGS go to pytest
# test-manual    install the wheel of `make dist`, or WHEEL=FILE, and run the manual's commands with it, in order, on one cluster
# conformance    compare Trimaran's responses with Apache Kafka's; ARGS=--short runs CI's subset
# test-kafka     run Apache Kafka's own integration tests against trimaran-server; ARGS=--short runs CI's subset
# test-migration move applications from real Kafka with mirrors, and upgrade a cluster under load; ARGS go to pytest
# test-frameworks run Connect with Debezium and Iceberg's sink, Flink and Kafka Streams while brokers are killed; ARGS go to pytest
# test-tiering   test tiered storage and restores against real S3 servers; ARGS=--short runs CI's subset
# sim            simulate SEEDS=1 clusters with faults, each from its seed; PROFILE=dev shares the tests' build; ARGS=--help lists the options
# sim-bugs       plant known bugs, and show that the simulator catches each within SEEDS=100; ARGS select bugs; PROFILE=dev builds sooner
# chaos          inject faults into real processes in network namespaces, as root; ARGS go to tests/chaos/run
# soak           load 2,000 partitions with 16 threads and small caches for MINUTES=30, and check for leaks, as root; ARGS go to tests/chaos/run
# bench          run the benchmarks of a cluster, with ratios to a baseline from the same run; ARGS=--quick shortens them
# bench-peers    compare with Apache Kafka on this machine; ARGS=--help lists the options
# docs           build the manual as a site with search, check its links, and print the path of its first page
# package        build a release archive: binaries, units, sample configuration, completions, manual pages
# dist           build that archive, a Python wheel and an npm package, with checksums
# release        build those packages, check the dependencies, and test the packages, the image and the manual, as root; publishes nothing
# image          build the container image with docker, podman or buildah; deploy/image/build lists its variables
# fuzz           fuzz every decoder and recovery for SECONDS=60 each, and print executions per second
# clean          remove the build directory and the development cluster's data

# The build directory is outside the clone, so that a second clone builds quickly.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/trimaran/target
# With this variable, Cargo compiles without its incremental cache, and so shares no crate with the other builds.
unexport CI
# The programs that the demo and the suites run.
export TRIMARAN_BIN_DIR ?= $(CARGO_TARGET_DIR)/debug
RELEASE_DIR := $(CARGO_TARGET_DIR)/release
DEMO_DIR ?= .trimaran-demo
# Most tests wait more than they compute. Those that start nodes also share a budget of processes.
THREADS ?= $(shell echo $$((4 * $$(nproc))))

profile_dir = $(CARGO_TARGET_DIR)/$(patsubst dev,debug,$(1))
# $(call cargo,COMMAND,PROFILE) compiles only the crates whose contents differ from those in the build directory.
cargo = .ci/cached-build "$(call profile_dir,$(2))" cargo $(1) --locked --profile $(2)

.PHONY: run test test-all test-clients test-console test-deploy test-frameworks test-kafka test-manual test-migration test-tiering conformance sim sim-bugs chaos soak verify fix \
	bench bench-peers docs package dist release image fuzz clean tools build build-programs build-tests

tools:
	@.ci/build-tools

# Selecting the package leaves out the features that only tests enable, such as tokio's test clock.
# The program of the packages needs neither the system's OpenSSL nor its libstdc++. Only the last crate differs.
build: tools
ifeq ($(filter package dist release,$(MAKECMDGOALS)),)
	$(call cargo,build,release) --package trimaran-client-cli
else
	flags=$$(.ci/static-flags "$(RELEASE_DIR)/static") && \
		$(call cargo,rustc,release) --package trimaran-client-cli --bin trimaran -- $$flags
endif
	cd "$(RELEASE_DIR)" && for role in broker controller server; do ln -f trimaran trimaran-$$role; done

# Selecting the whole workspace gives the dependencies the same features in every target below, so all share one build.
build-programs: tools
	$(call cargo,build,dev) --workspace --bin 'trimaran*'

build-tests: tools
	$(call cargo,build,dev) --workspace --bins --tests

run: build-programs
	"$(TRIMARAN_BIN_DIR)/trimaran" demo --data tests/data/flights.ndjson --dir $(DEMO_DIR) $(ARGS)

# The harness reports times only as an unstable option. The runner enables that for the test executables, and not for the compiler.
test: build-tests
	@$(if $(ONLY),,.ci/test-tools --rust)
	@.ci/test-report cargo test --locked --workspace --no-fail-fast --config 'target."cfg(all())".runner="env RUSTC_BOOTSTRAP=1"' -- \
		-Zunstable-options --report-time --test-threads $(THREADS) $(ONLY) $(addprefix --skip ,$(SKIP)) $(ARGS)

# The largest requests of the long forms take an unoptimised broker minutes.
test-all: $(if $(PROGRAMS),,build)
	PROGRAMS="$(or $(PROGRAMS),$(RELEASE_DIR))" .ci/run --long

test-clients: build-programs
	tests/clients/check $(ARGS)

test-console: build-programs
	tests/console/check $(ARGS)

test-deploy: build-programs
	tests/deploy/check $(ARGS)

conformance: build-programs
	tests/conformance/check $(ARGS)

test-kafka: build-programs
	tests/kafka-suite/check $(ARGS)

test-migration: build-programs
	$(call cargo,build,dev) --workspace --bin check-history
	tests/migration/check $(ARGS)

test-frameworks: build-programs
	tests/frameworks/check $(ARGS)

test-tiering: build-programs
	$(call cargo,build,dev) --workspace --bin check-history
	tests/tiering/check $(ARGS)

chaos: build-programs
	$(call cargo,build,dev) --workspace --bin check-history
	tests/chaos/run $(ARGS)

MINUTES ?= 30
soak: build-programs
	$(call cargo,build,dev) --workspace --bin check-history
	tests/chaos/run --soak --seconds $$((60 * $(MINUTES))) $(ARGS)

sim: PROFILE = simulation
sim: tools
	$(call cargo,build,$(PROFILE)) --workspace --bin simulate
	"$(call profile_dir,$(PROFILE))/simulate" $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

sim-bugs: tools
	tests/simulation/sim-bugs $(if $(SEEDS),--seeds $(SEEDS)) $(ARGS)

verify: tools
	cargo fmt --all --check
	$(call cargo,test,dev) --workspace --test tidy -- --quiet
	$(call cargo,clippy,dev) --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(call cargo,doc,dev) --workspace --no-deps --document-private-items

fix: tools
	$(call cargo,clippy,dev) --workspace --all-targets --fix --allow-dirty --allow-staged
	cargo fmt --all

bench: TRIMARAN_BIN_DIR = $(RELEASE_DIR)
bench: build
	$(call cargo,run,release) --package trimaran-tests --bin bench -- $(ARGS)

bench-peers: TRIMARAN_BIN_DIR = $(RELEASE_DIR)
bench-peers: build
	tests/peers/run $(ARGS)

docs:
	@.ci/manual/build "$(CARGO_TARGET_DIR)/manual"

package: build
	@.ci/package "$(RELEASE_DIR)"

dist: build
	@.ci/dist "$(RELEASE_DIR)" "$(CARGO_TARGET_DIR)/dist"

release: TRIMARAN_BIN_DIR = $(RELEASE_DIR)
release: dist
	.ci/check-dependencies
	TRIMARAN_PACKAGES="$(abspath $(CARGO_TARGET_DIR))/dist" tests/deploy/check --short test_packages.py containers/test_image.py
	$(MAKE) test-manual

WHEEL ?= $(wildcard $(CARGO_TARGET_DIR)/dist/trimaran-*.whl)
test-manual:
	$(if $(WHEEL),,$(error There is no wheel; run `make dist`, or set WHEEL=FILE))
	python3 -m venv --clear "$(CARGO_TARGET_DIR)/wheel"
	"$(CARGO_TARGET_DIR)/wheel/bin/pip" install --quiet --no-index "$(WHEEL)"
	$(MAKE) test ONLY=documented_commands TRIMARAN_BIN_DIR="$(abspath $(CARGO_TARGET_DIR))/wheel/bin"

image:
	@deploy/image/build

SECONDS ?= 60
fuzz: PROFILE = release
fuzz: tools
	@FUZZ_PROFILE=$(PROFILE) .ci/fuzz $(SECONDS) $(ARGS)

clean:
	rm -rf "$(DEMO_DIR)" .trimaran-dev
	cargo clean
