#!/usr/bin/env bash
# Runs pytest with these arguments on the oldest Python that Covey supports, as .venv has the newest.
#
# The interpreter is $COVEY_PYTHON; else that version on PATH; else one that micromamba or
# uv installs. It and its virtual environment are kept in build/oldest-python, which `make clean` removes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

home=$PWD/build/oldest-python
minor=$(sed -n 's/.*"Programming Language :: Python :: 3\.\([0-9]*\)".*/\1/p' pyproject.toml | sort -n | head -1)

fail() {
    printf 'oldest_python.sh: %s\n' "$1" >&2
    exit 1
}

runs() {  # INTERPRETER: it starts, and Covey supports its version
    "$1" -c "import sys; sys.exit(sys.version_info < (3, $minor))" 2>/dev/null
}

find_python() {
    local each
    for each in "/usr/bin/python3.$minor" "python3.$minor" "$home"/*-python/{,*/}bin/python3; do
        if runs "$each"; then
            printf '%s' "$each"
            return
        fi
    done
    return 1
}

install_python() {
    local uv
    if command -v micromamba >/dev/null; then
        CONDA_PKGS_DIRS=$home/downloads micromamba create --yes --quiet \
            --prefix "$home/conda-python" --override-channels --channel conda-forge "python=3.$minor" && return
    fi
    uv=$(PATH=$PWD/.venv/bin:$PATH command -v uv) &&
        "$uv" python install --no-cache --no-bin --install-dir "$home/uv-python" "3.$minor"
}

if [[ -n ${COVEY_PYTHON:-} ]]; then
    python=$COVEY_PYTHON
    runs "$python" || fail "COVEY_PYTHON=$python is no Python 3.$minor or newer; name an interpreter, like python3.13"
elif ! python=$(find_python); then
    install_python && python=$(find_python) ||
        fail "there is no Python 3.$minor, and neither micromamba nor uv could install it; install it, or set COVEY_PYTHON"
fi

venv=$home/venv
want=$({ "$python" -c 'import sys; print(sys.executable, sys.version)'; pwd; cat requirements.lock pyproject.toml; } | sha256sum)
if [[ ! -r $venv/.covey-setup || $(<"$venv/.covey-setup") != "$want" ]]; then
    printf 'creating %s\n' "${venv#"$PWD"/}"
    "$python" -m venv --clear "$venv" || fail "$python cannot create a virtual environment; install its module venv"
    pip=("$venv/bin/python" -m pip -qq --disable-pip-version-check --no-input)
    "${pip[@]}" install --no-deps --no-compile --require-hashes -r requirements.lock
    "${pip[@]}" install --no-deps --no-build-isolation --editable .
    printf '%s' "$want" >"$venv/.covey-setup"
fi

"$venv/bin/python" --version
# Nothing is compiled for this version yet, and each process of a test would do it anew.
PYTHONDONTWRITEBYTECODE='' exec "$venv/bin/python" -m pytest "$@"
