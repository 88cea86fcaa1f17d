# For a tag such as v0.8.0: runs CI and the soak, builds and tries all packages and images, and attaches them to a
# draft of a release. It uploads nothing to a registry.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    # This also sets pipefail.
    shell: bash

jobs:
  # A wrong tag should not fail only after hours.
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Compare the tag with the version in Cargo.toml
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  soak:
    needs: version
    uses: ./.github/workflows/soak.yml

  build:
    needs: [ci, soak]
    strategy:
      matrix:
        libc: [gnu, musl]
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      TARGETS: --target x86_64-unknown-linux-${{ matrix.libc }} --target aarch64-unknown-linux-${{ matrix.libc }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update --component llvm-tools ${{ env.TARGETS }}
      - name: Install ZooKeeper, for the training
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends libzookeeper-java default-jre-headless
      # The binary for x86-64 is profile-guided. That for ARM64 is plain, because it can't run here.
      - run: scripts/release --pgo required ${{ env.TARGETS }}
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.libc }}
          # The chart, the collection and the main package for npm come from the build with glibc.
          path: target/packages/minidynamo*${{ matrix.libc == 'musl' && 'musl*' || '' }}
          if-no-files-found: error

  # If it fails, the release has no packages for macOS.
  macos:
    needs: [ci, soak]
    runs-on: macos-15
    continue-on-error: true
    timeout-minutes: 150
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: scripts/release archive wheel npm
      - name: Install the packages, and run the README's session
        run: .github/try-packages target/packages "${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v4
        with:
          name: packages-macos
          path: target/packages/minidynamo*arm64*
          if-no-files-found: error

  try:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
          path: packages
      - name: Install the packages, and run the README's session
        run: .github/try-packages packages "${GITHUB_REF_NAME#v}"
      - name: Install the .deb, and run the README's session
        run: |
          sudo apt-get install -y --no-install-recommends ./packages/*_"$(dpkg --print-architecture)".deb
          scripts/console-session /usr/bin/minidynamo
      - name: Install the packages for musl in Alpine, and run the README's session
        run: |
          docker run --rm --init -v "$PWD:/checkout" -w /checkout -e VERSION="${GITHUB_REF_NAME#v}" node:26-alpine \
            sh -c 'apk add bash python3 tar && .github/try-packages packages "$VERSION" -musl'

  image:
    needs: build
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: packages-gnu
          path: packages
      - name: Build the image with the archive's binary
        run: |
          version=${GITHUB_REF_NAME#v}
          mkdir binary
          tar -xf packages/*-linux-"$(uname -m)".tar.gz -C binary --strip-components=1 \
            --wildcards '*/bin/minidynamo' '*/THIRD-PARTY-LICENSES'
          docker build -f deploy/Dockerfile --build-context binary=binary -t "minidynamo:$version" .
          docker run --rm "minidynamo:$version" --version
          docker build -f deploy/Dockerfile --build-context binary=binary --target local -t "minidynamo-local:$version" .
          docker run --rm "minidynamo-local:$version" --version
          docker save "minidynamo:$version" "minidynamo-local:$version" | gzip >"minidynamo-image-$version-$(dpkg --print-architecture).tgz"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.runner }}
          path: minidynamo-image-*
          if-no-files-found: error

  release:
    needs: [try, image, macos]
    if: ${{ !cancelled() && needs.try.result == 'success' && needs.image.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: "{packages,image}-*"
          merge-multiple: true
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum minidynamo* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." minidynamo* SHA256SUMS
