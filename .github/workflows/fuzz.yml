name: Fuzz

on:
  schedule:
    - cron: "43 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
      # LeakSanitizer needs ptrace.
      options: --init --cap-add SYS_PTRACE
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            .build/*
            Package.resolved
            !.build/gate
          key: fuzz-${{ runner.arch }}-${{ hashFiles('Package.swift', 'units/dependencies.txt', '.github/workflows/*') }}
      - run: Tests/ReleaseGate/Checks/run-fuzzer 3600
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: crashes-${{ github.run_attempt }}
          include-hidden-files: true
          path: |
            .build/fuzz/*.log
            Tests/ReleaseGate/Fuzz/Found
