# Builds the packages for a tag such as v0.2.0, and attaches them to a draft of a release.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The packages need a C library as new as the one that they were built with. This is Debian 12's.
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build the packages
        run: |
          apt-get update
          apt-get install -y --no-install-recommends python3-pip python3-venv
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          scripts/release
      - name: Install them, and compare their version with the tag
        run: |
          mkdir /tmp/archive
          tar -xf target/packages/*.tar.gz -C /tmp/archive --strip-components=1
          apt-get install -y ./target/packages/*.deb
          python3 -m venv /tmp/wheel
          /tmp/wheel/bin/pip install target/packages/*.whl
          for prefix in /tmp/archive /usr /tmp/wheel; do
            test "$("$prefix/bin/minidynamo" --version | cut -d' ' -f1,2)" = "minidynamo ${GITHUB_REF_NAME#v}"
          done
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/packages/minidynamo*
          if-no-files-found: error

  release:
    needs: packages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum minidynamo* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." minidynamo* SHA256SUMS
