# Publishes the packages that passed the gate. See "Publish a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release

jobs:
  # Fails within seconds if the tag does not match the changelog.
  notes:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: units/documents --notes "$GITHUB_REF_NAME"
      - name: Require the highest version, because the website and the repository are replaced
        run: test "$(git tag --list 'v*' | sort -V | tail -n 1)" = "$GITHUB_REF_NAME"

  gate:
    needs: notes
    uses: ./.github/workflows/gate.yml

  # MkDocs comes from PyPI, so it runs in a job without the signing key and without write access.
  site:
    needs: notes
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v4
      - id: pages
        uses: actions/configure-pages@v5
      - run: units/site site
        env:
          HOLDFAST_SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-artifact@v4
        with: {name: site, path: site}

  sign:
    needs: [gate, site]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
    outputs:
      artifact: pages-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {pattern: packages-*, merge-multiple: true, path: archives}
      - name: Check that no later job has replaced the packages
        env:
          CHECKSUMS: ${{ needs.gate.outputs.checksums }}
        run: |
          test "$(sha256sum archives/{amd64,arm64}.tar | cut -c -64 | xargs)" = "$CHECKSUMS"
          for archive in archives/{amd64,arm64}.tar; do tar -xf "$archive" .build/gate/package; done
      - uses: actions/download-artifact@v4
        with: {name: site, path: site}
      - name: Download the previous releases
        run: |
          tags=$(gh release list --exclude-drafts --limit 4 --json tagName --jq '.[].tagName')
          for tag in $tags; do
            [ "$tag" = "$GITHUB_REF_NAME" ] ||
              gh release download "$tag" --dir "earlier/$tag" --pattern '*.deb' --pattern 'SHA256SUMS*'
          done
      - name: Sign
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
          HOLDFAST_SIGNING_KEY: ${{ runner.temp }}/signing-key.asc
        run: |
          shopt -s nullglob
          trap 'rm -f "$HOLDFAST_SIGNING_KEY"' EXIT
          (umask 077 && printenv KEY >"$HOLDFAST_SIGNING_KEY")
          units/release "${GITHUB_REF_NAME#v}" .build/gate/package release earlier/*
          mv -T release/apt site/apt
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site
          name: pages-${{ github.run_attempt }}
          retention-days: 30
      - name: Publish the files
        run: |
          if gh release download "$GITHUB_REF_NAME" --pattern SHA256SUMS --output published; then
            # This is a second attempt. Published files never change.
            cmp published release/files/SHA256SUMS
          else
            units/documents --notes "$GITHUB_REF_NAME" >notes
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes release/files/* site/apt/holdfast.gpg
          fi

  pages:
    needs: sign
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
        with:
          artifact_name: ${{ needs.sign.outputs.artifact }}
