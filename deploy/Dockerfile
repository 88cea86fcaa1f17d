# From the root of the repository: docker build -f deploy/Dockerfile -t minidynamo .
# In place of amazon/dynamodb-local:  docker build -f deploy/Dockerfile --target local -t minidynamo-local .

# This stage builds a plain binary. The images of a release have that of its archive, which is profile-guided on x86-64.
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/source/target \
    cargo build --profile dist --locked -p minidynamo \
    && install -D target/dist/minidynamo /tree/usr/bin/minidynamo

# `--build-context binary=FOLDER` replaces this stage, so that nothing is compiled. The folder has bin/minidynamo.
FROM scratch AS binary
COPY --from=build /tree/usr /

# Set-ups for amazon/dynamodb-local check its health with a shell, awk and curl, and some run `java` by that name.
FROM debian:trixie-slim AS local
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl && rm -r /var/lib/apt/lists
COPY --from=binary / /usr/
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/minidynamo/
RUN ln -s minidynamo /usr/bin/java
RUN useradd --uid 1000 --user-group dynamodblocal
RUN install -d -o 1000 -g 1000 /home/dynamodblocal /home/dynamodblocal/data
ENV MINIDYNAMO_LOCAL_INSECURE_LISTEN=true
USER dynamodblocal
WORKDIR /home/dynamodblocal
EXPOSE 8000
ENTRYPOINT ["java"]
CMD ["-jar", "DynamoDBLocal.jar", "-inMemory"]

# A new volume gets the owner of the folder at which it is mounted.
FROM busybox:1.37-musl AS folders
WORKDIR /folders
RUN mkdir -p certs/cluster var/lib/minidynamo var/log/minidynamo var/backups/minidynamo

# The server is the last stage, which a build takes by default.
# It has the C library and the public CAs, which S3 needs, but no shell.
FROM gcr.io/distroless/cc-debian13
# For health checks.
COPY --from=busybox:1.37-musl /bin/busybox /usr/bin/wget
COPY --from=binary / /usr/
COPY --from=folders --chown=1000:1000 /folders/certs /certs
COPY --from=folders --chown=1000:1000 /folders/var/lib/minidynamo /var/lib/minidynamo
COPY --from=folders --chown=1000:1000 /folders/var/log/minidynamo /var/log/minidynamo
COPY --from=folders --chown=1000:1000 /folders/var/backups/minidynamo /var/backups/minidynamo
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/minidynamo/

# ZooKeeper's image has the same user, so both can read one private key.
USER 1000:1000
WORKDIR /var/lib/minidynamo
EXPOSE 7400 7500 8000
ENTRYPOINT ["/usr/bin/minidynamo"]
CMD ["--help"]
