name: Tests

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            .build/*
            Package.resolved
            !.build/gate
          key: tests-${{ runner.arch }}-${{ hashFiles('Package.swift', 'units/dependencies.txt', '.github/workflows/*') }}
      - run: Tests/run
      - run: Tests/Scripts/check-swift-commands

  # The standard commands, without the options of the scripts and without a cache.
  plain:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: Tests/Scripts/install-dependencies curl fish python3 python3-jsonschema zsh
      - run: swift build
      - run: swift test

  # These parts of the gate need no privileges, and are the first to go stale.
  protocol:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
      options: --init
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            .build/*
            Package.resolved
            !.build/gate
          key: protocol-${{ runner.arch }}-${{ hashFiles('Package.swift', 'units/dependencies.txt', '.github/workflows/*') }}
      - run: Tests/Scripts/install-dependencies
      - name: Compile the targets of the gate
        run: HOLDFAST_GATE=1 units/build --build-tests
      - run: rm -f Tests/ReleaseGate/passes.txt
      - run: Tests/gate mutants models simulation
