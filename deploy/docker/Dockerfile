# Builds a static binary, and an image that contains nothing else. Run this in the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t cartwheel .
# Add `--build-arg CARTWHEEL_COMMIT=$(git rev-parse HEAD)` for a binary that names its commit. With that, `--build-arg PROFILE=dist`
# builds the faster binary of the releases, which takes several times as long.
FROM rust:1.95-alpine AS build
ARG PROFILE=release
ARG CARTWHEEL_COMMIT
RUN apk add --no-cache bash gcc musl-dev
WORKDIR /src
COPY . .
# The toolchain of this image links statically with musl, for the platform that Docker builds for.
RUN if [ "$PROFILE" = dist ]; then rustup component add llvm-tools && ci/dist.sh; else cargo build --release --locked; fi \
    && cp "target/$PROFILE/cartwheel" /cartwheel \
    && mkdir -p /empty/data

FROM scratch
COPY --from=build /cartwheel /cartwheel
# The directory belongs to the user that runs the node. A new volume that is mounted here gets the same owner.
COPY --from=build --chown=65532:65532 /empty/data /data
USER 65532:65532
VOLUME /data
# Protocol buffers, HTTP, and peers.
EXPOSE 8087 8098 8099
# A container is healthy while its node takes client requests. This needs no user. Docker and Compose only show the result, but Swarm
# replaces unhealthy containers, also those that wait for other nodes or for free disk space: turn the check off there.
HEALTHCHECK --interval=10s --timeout=3s CMD ["/cartwheel", "cluster", "ready", "--node", "http://127.0.0.1:8098"]
ENTRYPOINT ["/cartwheel"]
CMD ["serve", "--config", "/etc/cartwheel/node.toml"]
