#!/usr/bin/env bash
# Installs the programs of other projects that the tests run into build/clients and build/clients-*, unless they
# are there. Whoever has them elsewhere names their folders in COVEY_CLIENTS; then nothing is installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

[[ -z ${COVEY_CLIENTS:-} ]] || exit 0

from_conda_forge=(traefik docker-cli docker-compose buildah netavark seaweedfs opentofu terraform-provider-docker)
from_pypi=(ansible docker requests jsondiff testcontainers apache-airflow-providers-docker jupyterhub dockerspawner)
from_npm=(testcontainers)
node='nodejs>=22.22'  # for those alone, so it is kept off the tests' PATH
older_compose='docker-compose=2'  # Ansible refuses the newer builds, which report no version
stamp=build/clients/.covey-setup
want="$PWD ${from_conda_forge[*]} ${from_pypi[*]} ${from_npm[*]} $node docker-buildx cosign skopeo $older_compose"
[[ ! -r $stamp || $(<"$stamp") != "$want" ]] || exit 0

if ! command -v micromamba >/dev/null; then
    printf 'install.sh: micromamba is needed to install %s from conda-forge.\n' "${from_conda_forge[*]}" >&2
    printf 'Install micromamba, or name the folders that have all programs of this script in COVEY_CLIENTS.\n' >&2
    exit 1
fi

printf 'installing the programs of other projects into build/\n'
rm -rf build/clients build/clients-pypi build/clients-npm build/clients-buildx build/clients-compose2 build/clients-cosign
export CONDA_PKGS_DIRS=$PWD/build/clients-downloads
create=(micromamba create --yes --quiet --override-channels --channel conda-forge)
"${create[@]}" --prefix "$PWD/build/clients" "${from_conda_forge[@]}"
# Apart from `docker`, which is to find these plugins only in the tests that link them.
"${create[@]}" --no-deps --prefix "$PWD/build/clients-buildx" docker-buildx
"${create[@]}" --no-deps --prefix "$PWD/build/clients-compose2" "$older_compose"
ln -s ../../clients-compose2/bin/docker-compose build/clients/bin/docker-compose-2
# Under another name, so that other tests keep the host's skopeo.
"${create[@]}" --no-deps --prefix "$PWD/build/clients-cosign" cosign skopeo
ln -s ../../clients-cosign/bin/cosign build/clients/bin/cosign
ln -s ../../clients-cosign/bin/skopeo build/clients/bin/skopeo-current
.venv/bin/python -m venv --without-pip build/clients-pypi
.venv/bin/uv pip install --quiet --python build/clients-pypi/bin/python "${from_pypi[@]}"
"${create[@]}" --prefix "$PWD/build/clients-npm" "$node"
PATH=$PWD/build/clients-npm/bin:$PATH npm install --loglevel=error --ignore-scripts --no-audit --no-fund \
    --no-update-notifier --prefix build/clients-npm "${from_npm[@]}"
printf '%s' "$want" >"$stamp"
