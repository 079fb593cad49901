# A tag such as v1.0.0 creates a draft release with the wheels, the tarball, the image and the chart,
# and deploys the documentation site. A manual run only builds them.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # The oldest supported system, because its glibc becomes the wheel's minimum.
      image: rust:1.100-bookworm
      # buildah and the wheel's test need namespaces.
      options: --privileged --init
    env:
      CCACHE_DIR: /var/cache/ccache
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the toolchain
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          scripts/install-toolchain /opt/toolchain
          echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - name: Check that the tag is the project's version
        if: github.ref_type == 'tag'
        run: grep -F "project(vectron VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - uses: actions/cache/restore@v4
        with:
          path: |
            /var/cache/ccache
            ~/.cache/vectron/models
          key: debian-bookworm-${{ github.sha }}
      - run: make wheel test-wheel image docs
      - run: mv build/vectron-image.tar build/dist/
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: build/dist
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v3
        with:
          path: build/docs

  release:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: dist
      - name: Package the chart
        run: helm lint deploy/helm/vectron && helm package deploy/helm/vectron --destination dist
      - name: Compute checksums
        working-directory: dist
        run: sha256sum vectron-* >SHA256SUMS
      - name: Create the draft release
        if: github.ref_type == 'tag'
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file CHANGELOG.md dist/*

  documentation:
    needs: release
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
