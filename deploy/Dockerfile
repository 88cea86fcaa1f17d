# From the root of the repository: docker build -f deploy/Dockerfile -t minidynamo .

FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target \
    cargo build --profile dist --locked && install -D target/dist/minidynamo /tree/usr/bin/minidynamo
# A new volume gets the owner of the folder at which it is mounted.
WORKDIR /folders
RUN mkdir -p certs/cluster var/lib/minidynamo var/log/minidynamo var/backups/minidynamo

# It has the C library and the public CAs, which S3 needs, but no shell.
FROM gcr.io/distroless/cc-debian13
# For health checks.
COPY --from=busybox:1.37-musl /bin/busybox /usr/bin/wget
COPY --from=build /tree/usr/bin/minidynamo /usr/bin/minidynamo
COPY --from=build --chown=1000:1000 /folders/certs /certs
COPY --from=build --chown=1000:1000 /folders/var/lib/minidynamo /var/lib/minidynamo
COPY --from=build --chown=1000:1000 /folders/var/log/minidynamo /var/log/minidynamo
COPY --from=build --chown=1000:1000 /folders/var/backups/minidynamo /var/backups/minidynamo
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/minidynamo/

# ZooKeeper's image has the same user, so both can read one private key.
USER 1000:1000
WORKDIR /var/lib/minidynamo
EXPOSE 7400 7500 8000
ENTRYPOINT ["/usr/bin/minidynamo"]
CMD ["--help"]
