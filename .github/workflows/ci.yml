# Runs .ci/run for each change, and before each release.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and need root for namespaces and mounts. --init reaps their orphans.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 100
    env:
      AWS_ACCESS_KEY_ID: dummy
      AWS_SECRET_ACCESS_KEY: dummy
      AWS_EC2_METADATA_DISABLED: "true"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The tests get programs from conda-forge with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: rustup component add clippy rustfmt
      - name: Check and test
        # This leaves time to keep the logs.
        timeout-minutes: 90
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          MINIDYNAMO_KEEP_LOGS="$PWD/target/e2e-logs" .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-ci
          path: target/e2e-logs
          if-no-files-found: ignore
