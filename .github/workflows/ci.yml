# Runs .ci/run, which defines every check, with one job for each of its parts.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release workflow calls this one.
  workflow_call:
    inputs:
      archive:
        description: The artifact with a release archive. Every suite then runs in its long form, on those programs.
        type: string
        required: true

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        part: [lints, rust, suites]
    env:
      PART: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.archive && 360 || 120 }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The upgrade test builds an earlier commit.
          fetch-depth: 0

      # The builds and the test images need more space than a runner guarantees.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet

      # The tests install Helm, kube-apiserver and other tools from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/clients/go/go.mod
          cache: false

      - name: Install Rust, and the keys with which debootstrap verifies Debian
        run: |
          rustup toolchain install
          sudo apt-get update -qq
          sudo apt-get install -y --no-install-recommends debian-archive-keyring

      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/trimaran/rocksdb-*
            ~/.cargo/registry
            ~/.m2/repository
          key: ci-${{ matrix.part }}-${{ hashFiles('Cargo.lock', 'raft-store/compile-rocksdb', 'tests/*/pom.xml') }}
          restore-keys: ci-${{ matrix.part }}-

      # .ci/cached-build compares sources by content, so a new checkout compiles only the crates that differ.
      - uses: actions/cache@v5
        if: ${{ !inputs.archive }}
        with:
          path: ~/.cache/trimaran/target/debug
          key: build-${{ matrix.part }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml') }}-${{ github.sha }}
          restore-keys: build-${{ matrix.part }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml') }}-

      - uses: actions/download-artifact@v8
        if: inputs.archive
        with:
          name: ${{ inputs.archive }}
          path: ${{ runner.temp }}/programs

      # The tests need root to create namespaces, mount file systems and run containers.
      - name: Run the checks
        run: |
          checks=(.ci/run)
          if [ -d "$RUNNER_TEMP/programs" ]; then
              (cd "$RUNNER_TEMP/programs" && sha256sum trimaran-* >SHA256SUMS)
              tar -xzf "$RUNNER_TEMP"/programs/*.tar.gz -C "$RUNNER_TEMP/programs" --strip-components=1
              # The release workflow runs these tests in its job `crashes`.
              slow='every_crash:: maintenance::power_cut producers::producer_state_matches_batches'
              checks=(make test-all TRIMARAN_PACKAGES="$RUNNER_TEMP/programs" PROGRAMS="$RUNNER_TEMP/programs" SKIP="$slow")
          fi
          # Incremental data would not fit into the cache.
          sudo env HOME="$HOME" PATH="$PATH" PART="$PART" CARGO_INCREMENTAL=0 MAVEN_OPTS="-Duser.home=$HOME" \
              "${checks[@]}" 2>&1 | tee "$RUNNER_TEMP/ci.log"

      # .ci/run skips a suite whose tools cannot be installed. Here they all can.
      - name: Check that no suite was skipped
        run: |
          if grep '^======== NOT RUN' "$RUNNER_TEMP/ci.log"; then exit 1; fi

      - name: Make the cached files readable for the runner
        run: sudo chown -R "$USER" ~/.cache/trimaran ~/.cargo/registry ~/.m2/repository
