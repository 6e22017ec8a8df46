name: Packages

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: cmake/packaging/build
      - name: Train with the tarball, and compare its version with the tag
        run: |
          tar -xf dist/ddlaunch-*.tar.gz -C "$RUNNER_TEMP" --strip-components=1
          export PATH="$RUNNER_TEMP/bin:$PATH"
          ddlaunch --standalone --nproc-per-node=2 --no-python ddlaunch-digits
          ddlaunch --version | grep -F "ddlaunch ${GITHUB_REF_NAME#v} ("
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.runner }}
          path: |
            dist/*.whl
            dist/*.deb
            dist/*.tar.gz
          if-no-files-found: error

  # Only this job may write, and it runs none of the code that the build has fetched.
  release:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: packages-*
          merge-multiple: true
      - name: Attach the packages and their checksums to the tag's release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        # The release exists already if the tag was made on its web page, or if this job runs again.
        run: |
          packages=(ddlaunch-*.whl ddlaunch_*.deb ddlaunch-*.tar.gz)
          sha256sum "${packages[@]}" >SHA256SUMS
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" --clobber "${packages[@]}" SHA256SUMS
          else
            gh release create "$GITHUB_REF_NAME" --verify-tag --title "ddlaunch ${GITHUB_REF_NAME#v}" \
              --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." \
              "${packages[@]}" SHA256SUMS
          fi
