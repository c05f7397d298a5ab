#!/usr/bin/env bash
# Runs the gates (linters and type checkers) side by side, and fails if one of them does. They have the priority of the
# tests: with a lower one, a type checker would be left for the end, on one core.
#
#   tests/gates.sh               the gates alone
#   tests/gates.sh COMMAND...    in the background of a command, which must succeed too; their output follows its own
set -uo pipefail

gates=("ruff check" "ruff format --check" "mypy" "basedpyright" "lint-imports --no-logo")
logs=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$logs"' EXIT

pids=()
for gate in "${gates[@]}"; do
    .venv/bin/$gate >"$logs/$gate" 2>&1 &
    pids+=($!)
done

"$@"
code=$?

for index in "${!gates[@]}"; do
    if wait "${pids[index]}"; then
        printf 'gate passed: %s\n' "${gates[index]}"
    else
        printf 'GATE FAILED: %s\n' "${gates[index]}"
        cat "$logs/${gates[index]}"
        code=1
    fi
done
exit "$code"
