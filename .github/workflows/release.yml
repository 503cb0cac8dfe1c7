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
      - run: units/documents --notes "$GITHUB_REF_NAME"

  gate:
    needs: notes
    uses: ./.github/workflows/gate.yml

  # MkDocs comes from PyPI, so it runs in a job without the signing key and without write access.
  site:
    needs: notes
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: units/site site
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
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {pattern: packages-*, merge-multiple: true, path: packages}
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
          units/release "${GITHUB_REF_NAME#v}" packages release earlier/*
          mv -T release/apt site/apt
      - uses: actions/upload-pages-artifact@v3
        with: {path: site}
      - name: Publish the files
        run: |
          units/documents --notes "$GITHUB_REF_NAME" |
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file - release/files/* site/apt/holdfast.gpg

  pages:
    needs: sign
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
