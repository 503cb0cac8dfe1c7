# Repeats the checks, whatever has passed elsewhere. The phase `upgrade` runs only with the input `earlier`.
# Only amd64 is tested and released.
name: Release gate

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      earlier:
        description: The tag of the release from which the upgrade is tested. The first release has none.
        type: string
    outputs:
      checksum:
        description: The SHA-256 sum of the archive that the job `package` uploaded
        value: ${{ jobs.package.outputs.checksum }}

permissions:
  contents: read

jobs:
  # The tests install programs from PyPI, so the packages are built in a job of their own, and without a cache.
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
      options: --init
    outputs:
      checksum: ${{ steps.archive.outputs.checksum }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rm -f Tests/ReleaseGate/passes.txt
      - run: Tests/gate package
      - id: archive
        run: |
          tar -cf packages.tar Package.resolved .build/gate/package
          echo "checksum=$(sha256sum <packages.tar | cut -c -64)" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: packages
          path: packages.tar

  gate:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: swift:6.3-bookworm@sha256:b9e0e29363c4463ea1726ccc9d9b6a0b37ade2c8794dcec6e2c8fdcf1eef7a99
      # The gate creates namespaces, cgroups and loop devices, and boots systemd.
      options: >-
        --init --privileged --cgroupns host
        --volume /dev:/dev --volume /sys/fs/cgroup:/sys/fs/cgroup
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            .build/*
            Package.resolved
            !.build/gate
            !.build/earlier.deb
          key: gate-${{ runner.arch }}-${{ hashFiles('Package.swift', 'units/dependencies.txt', '.github/workflows/*') }}
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: packages
          path: ${{ runner.temp }}
      - run: tar -xf "$RUNNER_TEMP/packages.tar"
      - name: Download the earlier release
        if: inputs.earlier
        env:
          TAG: ${{ inputs.earlier }}
        run: |
          Tests/Scripts/install-dependencies ca-certificates curl
          curl -fsSL -o .build/earlier.deb \
            "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$TAG/holdfast_${TAG#v}_amd64.deb"
      - run: rm -f Tests/ReleaseGate/passes.txt
      - run: Tests/gate ${{ inputs.earlier && '--earlier .build/earlier.deb' || '' }}
      - name: Check that the gate tested those packages, and built no others
        run: tar -df "$RUNNER_TEMP/packages.tar" .build/gate/package/sources
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: always()
        with:
          name: logs-${{ github.run_attempt }}
          include-hidden-files: true
          path: |
            .build/gate/*.log
            Tests/ReleaseGate/passes.txt
            Tests/ReleaseGate/Fuzz/Found
