# The container image, for amd64 and arm64. Build it with `make image`, or with `docker build --tag trimaran .`.
# It needs BuildKit, podman or buildah.

# The runtime base: Debian or a derivative, with a C library at least as new as the builder's.
ARG BASE=docker.io/library/debian:bookworm-slim
# The Rust version must be that of rust-toolchain.toml, or rustup downloads a second toolchain.
ARG BUILDER=docker.io/library/rust:1.95.0-bookworm
# The stage that provides the programs: `compiled` or `prebuilt`.
ARG PROGRAMS_STAGE=compiled

# Builds the release archive, and takes the stripped programs and the libraries' licences from it.
FROM ${BUILDER} AS compiled
ARG TARGETARCH
WORKDIR /source
COPY .ci/build-tools .ci/
RUN .ci/build-tools
COPY . .
# The caches hold the crates, RocksDB and the compiled dependencies. Cargo compares modification times, which COPY
# preserves, so `last-clone` is removed to make the Makefile recompile Trimaran's own crates.
RUN --mount=type=cache,id=trimaran-registry-${TARGETARCH},target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=trimaran-build-${TARGETARCH},target=/root/.cache/trimaran,sharing=locked \
    export CARGO_TARGET_DIR=/root/.cache/trimaran/target CARGO_PROFILE_RELEASE_DEBUG=false \
    && rm -rf "$CARGO_TARGET_DIR/last-clone" "$CARGO_TARGET_DIR/release/package" \
    && make package \
    && cd "$CARGO_TARGET_DIR"/release/package/trimaran-*/ \
    && install -D -t /programs/bin trimaran-server trimaran \
    && install -D -m 644 -t /programs/share/doc/trimaran LICENSE LICENSES-OF-LIBRARIES

# `make image PROGRAMS=DIR` puts the same files into its build context.
FROM scratch AS prebuilt
COPY programs /programs

FROM ${PROGRAMS_STAGE} AS programs

FROM ${BASE}
# The certificates verify an OAuth provider. Many Compose files check Kafka's health with `nc -z`.
RUN if ! command -v nc >/dev/null || [ ! -e /etc/ssl/certs/ca-certificates.crt ]; then \
        apt-get update \
        && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ca-certificates netcat-openbsd \
        && rm -rf /var/lib/apt/lists/*; \
    fi
# Group 0 can write to the data directories, because OpenShift runs containers with an arbitrary user in that group.
# /bitnami/kafka/data is the default data directory if a KAFKA_CFG_ variable is set.
# The links are the paths that Testcontainers' modules for Confluent's images call.
RUN groupadd --gid 1000 trimaran \
    && useradd --uid 1000 --gid 1000 --no-create-home --home-dir /var/lib/kafka trimaran \
    && install -d -o 1000 -g 0 -m 775 /var/lib/kafka /var/lib/kafka/data /bitnami/kafka /bitnami/kafka/data \
    && install -d /etc/kafka/docker /etc/kafka/secrets /etc/confluent/docker /mnt/shared/config \
    && ln -s /etc/kafka/docker/run /etc/confluent/docker/run \
    && ln -s /etc/kafka/docker/run /etc/confluent/docker/launch
COPY --chmod=755 deploy/image/run /etc/kafka/docker/run
COPY --from=programs /programs/ /usr/local/

ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Trimaran" \
      org.opencontainers.image.description="A Kafka-compatible broker and controller" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

# /dev/shm is writable even if the root file system is read-only.
ENV TRIMARAN_CONTAINER=true \
    TRIMARAN_HEALTH_SOCKET=/dev/shm/trimaran-health.sock
USER 1000:1000
WORKDIR /var/lib/kafka
VOLUME /var/lib/kafka/data
EXPOSE 9092 8082
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=3 CMD ["trimaran-server", "health"]
# There is no ENTRYPOINT, because Testcontainers and many Compose files replace the command with a shell.
CMD ["/etc/kafka/docker/run"]
