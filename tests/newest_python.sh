#!/usr/bin/env bash
# Runs pytest with these arguments on the newest Python that Covey supports, as .venv has the system's.
#
# The interpreter is $COVEY_PYTHON; else the newest python3.N on PATH, if it is new enough; else one that micromamba or
# uv installs. It and its virtual environment are kept in build/newest-python, which `make clean` removes.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

home=$PWD/build/newest-python
minor=$(sed -n 's/.*"Programming Language :: Python :: 3\.\([0-9]*\)".*/\1/p' pyproject.toml | sort -n | tail -1)

fail() {
    printf 'newest_python.sh: %s\n' "$1" >&2
    exit 1
}

runs() {  # INTERPRETER MINOR: it starts, and has at least this version
    "$1" -c "import sys; sys.exit(sys.version_info < (3, $2))" 2>/dev/null
}

find_python() {
    local each
    for each in $(compgen -c python3. | grep -E '^python3\.[0-9]+$' | sort -ruV) "$home"/*-python/{,*/}bin/python3; do
        if runs "$each" "$minor"; then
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
    runs "$python" 11 || fail "COVEY_PYTHON=$python is no Python 3.11 or newer; name an interpreter, like python3.$minor"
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
