name: Release gate

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04, phases: ""}
          # The instruction budgets and the virtual machine of the phase `limits` exist only for amd64.
          - {architecture: arm64, runner: ubuntu-24.04-arm, phases: package components end-to-end chaos install release}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    container:
      image: swift:6.3-bookworm
      # The gate creates namespaces, cgroups and loop devices, and boots systemd.
      options: >-
        --init --privileged --cgroupns host
        --volume /dev:/dev --volume /sys/fs/cgroup:/sys/fs/cgroup
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: Tests/gate ${{ matrix.phases }}
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.architecture }}
          include-hidden-files: true
          if-no-files-found: error
          path: .build/gate/package/holdfast[-_]*
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: logs-${{ matrix.architecture }}
          include-hidden-files: true
          path: |
            .build/gate/*.log
            Tests/ReleaseGate/Fuzz/Found
