# SECURITY.md names this file: its path is part of the identity that signs releases.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

defaults:
  run:
    shell: bash

jobs:
  # Runs the build scripts of dependencies, so it can neither sign nor publish.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: |
          rustup toolchain install
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends build-essential python3-venv
      - name: Check the tag
        run: |
          version=$(cargo metadata --locked --no-deps --format-version 1 | jq -r '.packages[] | select(.name == "xebec") | .version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version"
            exit 1
          fi
          if [[ $version == *-* ]]; then
            echo "::error::The package of a pre-release has a ~ in its name, which GitHub would replace"
            exit 1
          fi
          echo "VERSION=$version" >>"$GITHUB_ENV"
      - name: Take the release notes from the changelog
        run: |
          mkdir -p target/publish/files
          awk -v version="$VERSION" '/^## / { inside = ($2 == version); next } inside' CHANGELOG.md |
            sed -E "s#\]\((docs/|[A-Z]+\.md)#]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1#g" >target/publish/notes.md
          if ! grep -q . target/publish/notes.md; then
            echo "::error::CHANGELOG.md has no section for $VERSION"
            exit 1
          fi
      - name: Build the packages for x86-64 and arm64
        run: |
          cargo fetch --locked
          cargo xtask package
      - name: Write the SBOM
        uses: anchore/sbom-action@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
        with:
          file: Cargo.lock
          format: spdx-json
          output-file: target/publish/files/xebec-${{ env.VERSION }}.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - name: Collect the files and their checksums
        run: |
          cp install.sh target/package/{*.deb,*.tar.gz,SHA256SUMS} target/publish/files
          cd target/publish/files
          sha256sum install.sh "xebec-$VERSION.spdx.json" >>SHA256SUMS
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: target/publish
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write # creates the release
      id-token: write # signs as this workflow, without a stored key
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - name: Sign the checksums, and verify the signature as SECURITY.md describes
        working-directory: files
        run: |
          sha256sum --check --strict SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
          cosign verify-blob SHA256SUMS --bundle SHA256SUMS.sigstore.json \
            --certificate-identity "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/.github/workflows/release.yml@$GITHUB_REF" \
            --certificate-oidc-issuer https://token.actions.githubusercontent.com
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "Xebec ${GITHUB_REF_NAME#v}" --notes-file notes.md files/*
