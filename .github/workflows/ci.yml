# What the gate, `.ci/run`, does not check. Nothing is published; see RELEASING.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    # New advisories appear without a commit.
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  CARGO_INCREMENTAL: 0

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: cargo run --locked demo
      # With CI=true, tests fail instead of skipping where a Linux tool is missing.
      - run: CI=false cargo test --locked --no-fail-fast
      - run: CI=false cargo test --locked --no-fail-fast --package foca-runtime-smol

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny
      - run: cargo deny check advisories

  install:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          # Cargo cannot fetch from a shallow clone.
          fetch-depth: 0
      - run: ci/check-install

  release-checks:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run benchmarks report package

  release:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    needs: [test, advisories, install, release-checks]
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, target: x86_64-unknown-linux-gnu, wheel: true }
          - { os: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu, wheel: true }
          - { os: ubuntu-latest, target: armv7-unknown-linux-gnueabihf }
          - { os: ubuntu-latest, target: x86_64-unknown-linux-musl }
          - { os: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl }
          - { os: macos-latest, target: aarch64-apple-darwin, wheel: true }
          - { os: windows-latest, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v4
      - run: ci/dist "$TARGET" dist
      - name: Run the demo
        # `run-release` runs the files for Linux.
        if: runner.os != 'Linux'
        run: target/"$TARGET"/release/foca-agent demo --plain
      - name: Build the wheel
        if: matrix.wheel
        uses: PyO3/maturin-action@v1
        with:
          args: --release --locked --manifest-path foca-python/Cargo.toml --out dist
          manylinux: auto
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: dist
          if-no-files-found: error

  sdist:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - run: ci/sdist dist
      - uses: actions/upload-artifact@v4
        with:
          name: sdist
          path: dist
          if-no-files-found: error

  run-release:
    needs: release
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          pattern: "*-linux-*"
          merge-multiple: true
          path: dist
      - run: sudo apt-get update && sudo apt-get install -y qemu-user libc6-arm64-cross libc6-armhf-cross
      - run: sudo ci/check-dist dist
