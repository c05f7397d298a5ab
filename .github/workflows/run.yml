# Runs one command as root, in a fresh clone with its whole history: the tests of upgrades take releases from it.
name: run

on:
  workflow_call:
    inputs:
      system:
        description: debian-12, or the label of an Ubuntu runner
        type: string
        required: true
      command:
        description: a line of shell
        type: string
        required: true
      minutes:
        description: when the job is stopped
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    name: ${{ inputs.command }} on ${{ inputs.system }}
    runs-on: ${{ inputs.system == 'debian-12' && 'ubuntu-24.04' || inputs.system }}
    timeout-minutes: ${{ inputs.minutes }}
    env:
      COMMAND: ${{ inputs.command }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install micromamba, for the real clients and other Pythons
        if: inputs.command != '.ci/run'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Give the clone to root
        run: |
          rm -rf tests/everything/journals  # a committed journal would skip tests
          sudo chown -R root: .
          if program=$(command -v micromamba); then sudo install "$program" /usr/local/bin/; fi
      # There is no runner with Debian. The volumes are for overlayfs, which cannot write to the container's own.
      - name: Run in Debian
        if: inputs.system == 'debian-12'
        run: >-
          docker run --rm --init --privileged --cgroupns=host --env CI --env COMMAND
          --volume "$PWD:/covey" --workdir /covey --volume /usr/local/bin:/opt/runner:ro --volume /lib/modules:/lib/modules:ro
          --volume /tmp --volume /var/tmp --volume /var/lib debian:12
          bash -c 'apt-get update && apt-get install --yes git make && PATH=$PATH:/opt/runner bash -c "$COMMAND"'
      - name: Run in Ubuntu
        if: inputs.system != 'debian-12'
        run: |
          command -v chromium || sudo snap install chromium  # Ubuntu has no such package
          sudo CI=true bash -c "$COMMAND"
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ inputs.system }}-${{ job.check_run_id }}
          path: |
            build/runs
            build/logs
            build/soak
            build/fuzz/*/crash-*
            build/fuzz/*/timeout-*
            build/fuzz/*/oom-*
            build/fuzz/*/growth
            build/vm/*.log
          if-no-files-found: ignore
