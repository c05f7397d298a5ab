#!/usr/bin/env bash
# Collects the tests of all folders, also those that this run leaves out, and then runs pytest with these arguments.
#
# So a test that can no longer be imported fails every run. And the tests are compiled once, not in each process of pytest.
set -euo pipefail

if ! said=$(PYTHONDONTWRITEBYTECODE='' .venv/bin/python -m pytest --collect-only -qq tests 2>&1); then
    printf '%s\n' "$said" | grep -v '^tests/.*: [0-9]*$'
    exit 1
fi
exec .venv/bin/python -m pytest "$@"
