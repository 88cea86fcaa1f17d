# One `minidynamo local` for tests, at http://127.0.0.1:8000. It accepts any access key and keeps no data.
#
#   docker compose -f deploy/compose.local.yaml up --wait
name: minidynamo-local

services:
  dynamodb:
    image: minidynamo
    build: { context: .., dockerfile: deploy/Dockerfile }
    command: local -inMemory --insecure-listen
    ports: ["127.0.0.1:8000:8000"]
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health/ready"]
      interval: 2s
