# The checks and the short tests, for each push and pull request.
name: test

on: [push, pull_request]

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        system: [debian-12, ubuntu-24.04, ubuntu-24.04-arm]
    uses: ./.github/workflows/run.yml
    with:
      system: ${{ matrix.system }}
      command: .ci/run
      minutes: 50
  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: make site
      - uses: actions/upload-artifact@v4
        with:
          name: site
          path: build/site
