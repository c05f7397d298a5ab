#!/usr/bin/env bash
# Installs the programs of other projects that the tests run into build/clients and build/clients-pypi, unless they are
# there. Whoever has them elsewhere names their folders in COVEY_CLIENTS; then nothing is installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

[[ -z ${COVEY_CLIENTS:-} ]] || exit 0

from_conda_forge=(traefik docker-cli docker-compose buildah netavark seaweedfs)
from_pypi=(ansible docker requests jsondiff)
stamp=build/clients/.covey-setup
want="$PWD ${from_conda_forge[*]} ${from_pypi[*]}"
[[ ! -r $stamp || $(<"$stamp") != "$want" ]] || exit 0

if ! command -v micromamba >/dev/null; then
    printf 'install.sh: micromamba is needed to install %s from conda-forge.\n' "${from_conda_forge[*]}" >&2
    printf 'Install micromamba, or name the folders that have these programs and Ansible in COVEY_CLIENTS.\n' >&2
    exit 1
fi

printf 'creating build/clients and build/clients-pypi\n'
rm -rf build/clients build/clients-pypi
CONDA_PKGS_DIRS=$PWD/build/clients-downloads micromamba create --yes --quiet \
    --prefix "$PWD/build/clients" --override-channels --channel conda-forge "${from_conda_forge[@]}"
.venv/bin/python -m venv build/clients-pypi
build/clients-pypi/bin/pip -qq --disable-pip-version-check --no-input install --no-compile "${from_pypi[@]}"
printf '%s' "$want" >"$stamp"
