# Builds an image that contains only a static binary. Run from the repository root:
#   docker build -f deploy/docker/Dockerfile -t cartwheel .
# Add `--build-arg CARTWHEEL_COMMIT=$(git rev-parse HEAD)` to embed the commit. Also add `--build-arg
# PROFILE=dist` for the faster binary used in releases, which takes several times as long.
FROM rust:1.100-alpine AS build
ARG PROFILE=release
ARG CARTWHEEL_COMMIT
RUN apk add --no-cache bash gcc musl-dev
WORKDIR /src
COPY . .
# This toolchain links statically against musl, for Docker's target platform.
RUN if [ "$PROFILE" = dist ]; then rustup component add llvm-tools && rustup target add wasm32-unknown-unknown \
    && apk add --no-cache coreutils nodejs npm && ci/dist.sh; else cargo build --release --locked; fi \
    && cp "target/$PROFILE/cartwheel" /cartwheel \
    && mkdir -p /empty/data

FROM scratch
COPY --from=build /cartwheel /cartwheel
# Owned by the node's user. A new volume mounted here inherits that owner.
COPY --from=build --chown=65532:65532 /empty/data /data
USER 65532:65532
VOLUME /data
# Protocol buffers, HTTP and peers.
EXPOSE 8087 8098 8099
# Healthy means that the node is serving clients; the check needs no login. Docker and Compose only display
# the result. Disable the check under Swarm, which would replace containers that are just waiting for peers or
# disk space.
HEALTHCHECK --interval=10s --timeout=3s CMD ["/cartwheel", "cluster", "ready", "--node", "http://127.0.0.1:8098"]
ENTRYPOINT ["/cartwheel"]
CMD ["serve", "--config", "/etc/cartwheel/node.toml"]
