# Builds a scratch image with one static binary and the few files that it needs.
#
#   docker build -t oncelog:release .  needs BuildKit, which is the default since Docker 23
#
#   --build-arg PROFILE=quick          optimizes only the broker, and is compiled sooner
#   --build-arg PROFILE=dist           optimizes the whole program as one unit, as packages do
#   --build-arg LIBC=musl              with musl instead of glibc; our checks do not cover it
#   --target shell                     with a small shell, for Testcontainers and compose files made for Kafka
#   --target from-binary               no base image at all: the context has `rootfs`, made by docker/rootfs
#   --target shell-from-binary         the same with docker/shell/rootfs
ARG RUST_VERSION=1.95
ARG DEBIAN=bookworm

# Every RUN is POSIX shell, because Podman ignores SHELL in its default image format.
FROM rust:${RUST_VERSION}-${DEBIAN} AS build
# gnu (glibc) or musl. Both are linked statically.
ARG LIBC=gnu
WORKDIR /src

# hadolint ignore=DL3008
RUN if [ "${LIBC}" = musl ]; then \
        apt-get update && apt-get install -y --no-install-recommends musl-tools && rm -rf /var/lib/apt/lists/* \
        && rustup target add "$(uname -m)-unknown-linux-musl"; \
    fi
# Cargo's profile. Compose chooses `quick`.
ARG PROFILE=release
# cargo-auditable embeds the dependency list in a release's binary for vulnerability scanners.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    if [ "${PROFILE}" = release ] || [ "${PROFILE}" = dist ]; then cargo install --locked cargo-auditable@0.7.7; fi

COPY . .
# The context has only the manifests of the workspace's other members, and Cargo looks for these two libraries.
RUN install -D /dev/null tests/sim/src/lib.rs && install -D /dev/null tests/support/src/lib.rs
# The commit, reported in `oncelog_build_info` and in an image label.
ARG REVISION=unknown
ENV CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false RUSTFLAGS="-C target-feature=+crt-static -C strip=symbols"
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    target="$(uname -m)-unknown-linux-${LIBC}" \
    && if [ "${PROFILE}" = release ] || [ "${PROFILE}" = dist ]; then set -- cargo auditable; else set -- cargo; fi \
    && if [ "${PROFILE}" = dev ]; then folder=debug; else folder="${PROFILE}"; fi \
    && ONCELOG_REVISION="${REVISION}" "$@" build --locked --profile "${PROFILE}" --bin oncelog --target "${target}" \
    && docker/rootfs "target/${target}/${folder}/oncelog" /rootfs

FROM build AS build-shell
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static \
    && rm -rf /var/lib/apt/lists/* \
    && docker/shell/rootfs /bin/busybox /rootfs

# Metadata shared by all images.
FROM scratch AS frame
ARG REVISION=unknown
ARG VERSION=0.8.0-dev
ARG CREATED=unknown
# The URL of the source repository.
ARG SOURCE=unknown
LABEL org.opencontainers.image.title="oncelog" \
      org.opencontainers.image.description="A Kafka-protocol broker in one binary, built for exactly-once transactions" \
      org.opencontainers.image.source="${SOURCE}" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}"
# docker/rootfs writes the image's default settings to this file. As ENV lines they would override the user's KAFKA_
# variables and configuration file.
ENV ONCELOG_DEFAULTS=/usr/share/oncelog/defaults.toml
EXPOSE 9092 29092 9644 9645
# The brokers of a cluster reach each other here.
EXPOSE 9646
# The user is numeric so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
STOPSIGNAL SIGTERM
# The broker is healthy when the coordinator's state is loaded and no marker write is failing. There is no start period,
# because during one Docker 25 and later check only every 5 s, and older versions reject the flag that changes this. The
# retries allow for a long recovery after a crash.
HEALTHCHECK --interval=1s --timeout=10s --retries=60 CMD ["/oncelog", "healthcheck"]
ENTRYPOINT ["/oncelog"]
CMD ["serve"]

# Adds a small shell and the start scripts of Kafka's images, for tools that expect them.
FROM frame AS shell-frame
# The shell is busybox, as Debian builds it.
LABEL org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only"
ENTRYPOINT ["/bin/entrypoint"]
CMD ["serve"]

FROM shell-frame AS shell-from-binary
COPY rootfs/ /
VOLUME /var/lib/oncelog

FROM shell-frame AS shell
COPY --from=build-shell /rootfs/ /
VOLUME /var/lib/oncelog

FROM frame AS from-binary
COPY rootfs/ /
VOLUME /var/lib/oncelog

FROM frame AS image
COPY --from=build /rootfs/ /
VOLUME /var/lib/oncelog
