# Runs scripts/soak each night, and before each release.
name: soak

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  soak:
    strategy:
      fail-fast: false
      # GitHub ends a job after six hours, so the parts run side by side.
      matrix:
        arguments: [--part tests, --part rest, --simulation 60]
    runs-on: ubuntu-24.04
    # The tests install Debian's packages, and need root for namespaces and mounts. --init reaps their orphans.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 360
    env:
      # The runner's disk is small.
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
      AWS_ACCESS_KEY_ID: dummy
      AWS_SECRET_ACCESS_KEY: dummy
      AWS_EC2_METADATA_DISABLED: "true"
    steps:
      - uses: actions/checkout@v4
        with:
          # scripts/upgrade builds the last release.
          fetch-depth: 0
          persist-credentials: false
      # The tests get programs from conda-forge with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Soak
        # This leaves time to keep the logs.
        timeout-minutes: 345
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          scripts/soak ${{ matrix.arguments }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ strategy.job-index }}
          path: target/e2e-logs
          if-no-files-found: ignore
