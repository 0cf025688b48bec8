# Publishes the tag vVERSION, where VERSION is that of Cargo.toml: packages and the Helm chart as a GitHub release, and
# the image as ghcr.io/OWNER/REPOSITORY:VERSION. A version with a hyphen is a pre-release, and does not become `latest`.
name: Release

on:
  push:
    tags: ["v*"]
  # A trial run builds and tests everything, and publishes nothing.
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  names:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.names.outputs.version }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        id: names
        run: |
          version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_EVENT_NAME" != workflow_dispatch ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
              echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version. Correct one of them."
              exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"
          # Registries accept only lower-case names.
          echo "image=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"

  check:
    needs: archive
    uses: ./.github/workflows/ci.yml
    with:
      archive: archive-amd64

  # These tests take hours, and a job may take at most six.
  crashes:
    needs: names
    runs-on: ubuntu-24.04
    container: docker.io/library/rust:1-bookworm
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Run the commit log's long crash tests
        run: |
          rustup toolchain install
          make tools
          TRIMARAN_LONG=1 cargo test --locked --profile simulation --package trimaran-commit-log --test crash

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Check licences, sources and security advisories
        run: |
          rustup toolchain install
          .ci/check-dependencies advisories

  # The test suites need Linux, so the program for macOS is not published.
  macos:
    needs: names
    runs-on: macos-15
    timeout-minutes: 120
    env:
      ROCKSDB_COMPILE: "1"
      CXXFLAGS: -DHAVE_FULLFSYNC
      OPENSSL_STATIC: "1"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Build the program, and run the failover demo
        run: |
          rustup toolchain install
          cargo build --locked --release --package trimaran-client-cli
          target/release/trimaran demo --data tests/data/flights.ndjson --dir .trimaran-demo --once
      - uses: actions/upload-artifact@v7
        with:
          name: program-macos
          path: target/release/trimaran
          if-no-files-found: error

  archive:
    needs: names
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    # The programs must run on the image's base, Debian 12, whose C library is older than the runner's.
    container: docker.io/library/rust:1-bookworm
    timeout-minutes: 90
    env:
      CARGO_TARGET_DIR: /tmp/target
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Build the archive, the wheel and the npm package
        run: |
          # The clone belongs to the runner's user. The archive takes its timestamps from git.
          git config --global --add safe.directory "$PWD"
          rustup toolchain install
          make dist
          mv "$CARGO_TARGET_DIR/dist" dist
          # The job `publish` writes one list for both architectures.
          rm dist/SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: archive-${{ matrix.architecture }}
          path: dist
          if-no-files-found: error

  image:
    needs: [names, check, crashes, dependencies, archive]
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    env:
      IMAGE: ${{ needs.names.outputs.image }}:${{ needs.names.outputs.version }}-${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: archive-${{ matrix.architecture }}
          path: dist
      - name: Build the image from the archive's programs
        run: |
          mkdir "$RUNNER_TEMP/programs"
          tar -xzf dist/*.tar.gz -C "$RUNNER_TEMP/programs" --strip-components=1
          make image ENGINE=docker PROGRAMS="$RUNNER_TEMP/programs"
      # The check job runs only on amd64, so this is the first run of the arm64 programs as a server.
      - name: Produce and consume a record in the image
        run: |
          docker run --detach --name trimaran "$IMAGE"
          trap 'docker logs trimaran' EXIT
          timeout 60 bash -c 'until docker exec trimaran trimaran-server health; do sleep 1; done'
          docker exec trimaran trimaran topic create orders
          echo '{"what": "a boat"}' | docker exec --interactive trimaran trimaran produce orders
          docker exec trimaran trimaran consume orders | grep 'a boat'
      - name: Push the image
        if: github.event_name == 'push'
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "$IMAGE"

  publish:
    needs: [names, image]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      IMAGE: ${{ needs.names.outputs.image }}
      VERSION: ${{ needs.names.outputs.version }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: archive-*
          merge-multiple: true
          path: dist
      - name: Package the chart with the published image as its default, and write the checksums
        id: chart
        run: |
          sed -i "s|^  repository: trimaran$|  repository: $IMAGE|" deploy/helm/trimaran/values.yaml
          helm package deploy/helm/trimaran --version "$VERSION" --app-version "$VERSION" --destination dist
          cd dist
          sha256sum trimaran-* >SHA256SUMS
      - name: Publish both images under one tag
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          tags=(--tag "$IMAGE:$VERSION")
          if [[ $VERSION != *-* ]]; then tags+=(--tag "$IMAGE:latest"); fi
          docker buildx imagetools create "${tags[@]}" "$IMAGE:$VERSION-amd64" "$IMAGE:$VERSION-arm64"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          changes=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/v$VERSION/CHANGELOG.md
          options=(--verify-tag --title "Trimaran $VERSION" --notes "The image is $IMAGE:$VERSION. See the [changelog]($changes).")
          if [[ $VERSION == *-* ]]; then options+=(--prerelease); fi
          gh release create "v$VERSION" "${options[@]}" dist/*
