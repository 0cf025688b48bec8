# The container image, for amd64 and arm64. Build it with `make image`, or with `docker build --tag trimaran .`.
# It needs BuildKit, podman or buildah.

# The runtime base: Debian or a derivative, with a C library at least as new as the builder's.
ARG BASE=docker.io/library/debian:bookworm-slim
# The Rust version must be that of rust-toolchain.toml, or rustup downloads a second toolchain.
ARG BUILDER=docker.io/library/rust:1.100.1-bookworm
# If this is not empty, the programs are copied from the build context instead of being compiled.
ARG PREBUILT=

# Builds the release archive, and takes the stripped program and the libraries' licences from it.
FROM ${BUILDER} AS programs
ARG TARGETARCH
WORKDIR /source
COPY .ci/build-tools .ci/
RUN .ci/build-tools
COPY . .
# The caches hold the crates, RocksDB and the compiled dependencies.
RUN --mount=type=cache,id=trimaran-registry-${TARGETARCH},target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,id=trimaran-build-${TARGETARCH},target=/root/.cache/trimaran,sharing=locked \
    export CARGO_TARGET_DIR=/root/.cache/trimaran/target \
    && rm -rf "$CARGO_TARGET_DIR/package" \
    && make package \
    && cd "$CARGO_TARGET_DIR"/package/trimaran-*/ \
    && install -D -t /programs/bin trimaran \
    && install -D -m 644 -t /programs/share/doc/trimaran LICENSE LICENSES-OF-LIBRARIES

# `make image PROGRAMS=DIR` puts the same files into its build context.
FROM scratch AS prebuilt-programs
COPY programs /programs

# The empty value must select the default: buildah 1.28 ignores default values when it decides which stages to skip.
FROM ${PREBUILT:+prebuilt-}programs AS selected-programs

# Root certificates verify an OAuth provider or a store. The health checks of many Compose files use curl, nc, ps or wget.
FROM ${BASE}
RUN set -- ca-certificates curl libgssapi-krb5-2 netcat-openbsd procps wget \
    && if ! dpkg --status "$@" >/dev/null 2>&1; then \
        apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"; \
    fi \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 1000 trimaran \
    && useradd --uid 1000 --gid 1000 --no-create-home --home-dir /var/lib/kafka trimaran
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bitnami/kafka/bin
# Group 0 can write to the data directories, because OpenShift runs containers with an arbitrary user in that group.
# /bitnami/kafka/data is the default data directory if it is on a volume.
# Testcontainers' modules for Confluent's images call the files in /etc/confluent. The empty ones have nothing to do,
# because the server reads the variables itself. As in Kafka's images, start scripts may change the configuration directories.
RUN install -d -o 1000 -g 0 -m 775 /var/lib/kafka /var/lib/kafka/data /bitnami/kafka /bitnami/kafka/data \
    && install -d /etc/kafka/docker /etc/kafka/secrets /mnt/shared/config \
    && install -d -o 1000 -g 0 -m 775 /etc/kafka /etc/kafka/kraft /etc/confluent/docker \
        /opt/kafka/config /opt/kafka/config/kraft /opt/bitnami/kafka/config /opt/bitnami/kafka/config/kraft \
    && for file in bash-config configure ensure; do \
        install -o 1000 -g 0 -m 775 /dev/null "/etc/confluent/docker/$file" || exit; \
    done \
    && install -o 1000 -g 0 -m 664 /dev/null /etc/kafka/kafka.properties \
    && ln -s /etc/kafka/docker/run /etc/confluent/docker/run \
    && ln -s /etc/kafka/docker/run /etc/confluent/docker/launch
# Under these names, `trimaran` acts as Kafka's scripts. The paths are those of Apache's, Bitnami's and Confluent's images.
# Start scripts for Confluent's image rely on sh being bash.
RUN ln -sf bash /usr/bin/sh \
    && install -d /opt/kafka/bin \
    && ln -s /opt/kafka/bin /opt/bitnami/kafka/bin \
    && ln -s /usr/local/bin/trimaran /usr/bin/cub \
    && for script in acls broker-api-versions cluster configs console-consumer console-producer consumer-groups \
        get-offsets metadata-quorum server-start storage topics; do \
        ln -s /usr/local/bin/trimaran "/opt/kafka/bin/kafka-$script.sh" \
        && ln -s /usr/local/bin/trimaran "/usr/bin/kafka-$script" || exit; \
    done
RUN for role in broker controller server; do ln -s trimaran "/usr/local/bin/trimaran-$role" || exit; done
COPY --chmod=755 deploy/image/run /etc/kafka/docker/run
COPY --from=selected-programs /programs/ /usr/local/

ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Trimaran" \
      org.opencontainers.image.description="A Kafka-compatible broker and controller" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

# /dev/shm is writable even if the root file system is read-only. KRB5RCACHEDIR holds the replay cache of Kerberos.
ENV TRIMARAN_CONTAINER=true \
    KRB5RCACHEDIR=/dev/shm \
    TRIMARAN_HEALTH_SOCKET=/dev/shm/trimaran-health.sock
USER 1000:1000
WORKDIR /var/lib/kafka
VOLUME /var/lib/kafka/data
EXPOSE 9092 8082
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s --retries=3 CMD ["trimaran-server", "health"]
# There is no ENTRYPOINT, because Testcontainers and many Compose files replace the command with a shell.
CMD ["/etc/kafka/docker/run"]
