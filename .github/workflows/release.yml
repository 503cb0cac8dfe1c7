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
    outputs:
      earlier: ${{ steps.earlier.outputs.tag }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {fetch-depth: 0}
      - run: units/documents --notes "$GITHUB_REF_NAME"
      - run: units/check-go-module "github.com/$GITHUB_REPOSITORY"
      - name: Require the highest version, because the website and the repository are replaced
        run: |
          tags=$(git -c versionsort.suffix=-rc tag --list 'v*' --sort=version:refname)
          [[ $GITHUB_REF_NAME == *-rc* ]] || tags=$(grep -v -e -rc <<<"$tags")
          test "$(tail -n 1 <<<"$tags")" = "$GITHUB_REF_NAME"
      - name: Find the previous final release, or else the previous candidate
        id: earlier
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tag=$(gh release list --exclude-drafts --json tagName,isPrerelease --jq \
            'map(select(.tagName != env.GITHUB_REF_NAME)) | map(select(.isPrerelease | not)) + . | .[0].tagName // ""')
          echo "tag=$tag" >>"$GITHUB_OUTPUT"

  gate:
    needs: notes
    uses: ./.github/workflows/gate.yml
    with:
      earlier: ${{ needs.notes.outputs.earlier }}

  # MkDocs comes from PyPI, so it runs in a job without the signing key and without write access.
  site:
    needs: notes
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - id: pages
        uses: actions/configure-pages@983d7736d9b0ae728b81ab479565c72886d7745b # v5.0.0
      - run: units/site site
        env:
          HOLDFAST_SITE_URL: ${{ steps.pages.outputs.base_url }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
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
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: packages, path: archive}
      - name: Check that no later job has replaced the packages
        env:
          CHECKSUM: ${{ needs.gate.outputs.checksum }}
        run: |
          test "$(sha256sum archive/packages.tar | cut -c -64)" = "$CHECKSUM"
          tar -xf archive/packages.tar .build/gate/package
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: site, path: site}
      - name: Download the previous releases
        run: |
          tags=$(gh release list --exclude-drafts --json tagName,isPrerelease \
            --jq 'map(select(.isPrerelease | not)) + map(select(.isPrerelease)) | .[:4][].tagName')
          for tag in $tags; do
            [ "$tag" = "$GITHUB_REF_NAME" ] ||
              gh release download "$tag" --dir "earlier/$tag" --pattern '*.deb' --pattern 'SHA256SUMS*'
          done
      - run: sudo apt-get update && sudo apt-get install -y rpm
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
      - uses: actions/upload-pages-artifact@7b1f4a764d45c48632c6b24a0339c27f5614fb0b # v4.0.0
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
            [[ $GITHUB_REF_NAME == *-rc* ]] && is_candidate=true || is_candidate=false
            gh release create "$GITHUB_REF_NAME" --prerelease="$is_candidate" --verify-tag --notes-file notes release/files/* site/apt/holdfast.gpg
          fi
      - name: Tag the Go module, whose versions need its directory as a prefix
        run: git push origin "HEAD:refs/tags/Sources/Clients/go/$GITHUB_REF_NAME"

  pages:
    needs: [notes, sign]
    # Once there is a final release, a candidate changes neither the website nor the repository.
    if: ${{ !contains(github.ref_name, '-rc') || !needs.notes.outputs.earlier || contains(needs.notes.outputs.earlier, '-rc') }}
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
        with:
          artifact_name: ${{ needs.sign.outputs.artifact }}
