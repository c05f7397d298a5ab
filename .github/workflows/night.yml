# The long tests, each night and on request.
name: night

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {system: debian-12, command: make everything}
          - {system: debian-12, command: make nightly}
          - {system: debian-12, command: make vm}  # it takes its packages from the machine's Debian mirror
          - {system: ubuntu-24.04, command: make everything}
          - {system: ubuntu-24.04, command: make nightly}
          - {system: ubuntu-24.04-arm, command: make everything}
          # Not `make nightly`, since atheris is not built for arm64.
          - {system: ubuntu-24.04-arm, command: COVEY_SIM_RUNS=3000 COVEY_SIM_FIRST=$(date +%s)0000 make --keep-going sim faults overload soak}
    uses: ./.github/workflows/run.yml
    with:
      system: ${{ matrix.system }}
      command: ${{ matrix.command }}
      minutes: 350
