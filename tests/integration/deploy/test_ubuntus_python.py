"""The locked wheels on Python 3.12, which Ubuntu 24.04 has and no Debian does. It comes from conda-forge."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.repository import ROOT
from tests.support.runs import leftovers

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.nightly, pytest.mark.timeout(1800)]

INSTALL = """
micromamba create -q -y -p "$PWD/python" --override-channels -c conda-forge python=3.12
python/bin/python -m venv venv
venv/bin/pip -q install --no-deps --no-compile --only-binary :all: --require-hashes -r "$0/requirements-host.lock"
venv/bin/pip -q install --no-index --no-compile --no-build-isolation --editable "$0[acme,etcd,notify,otel]"
venv/bin/python -c 'import acme.client, aetcd, apprise, backports.zstd, lexicon, opentelemetry.sdk, re2, watchfiles'
"""
USE = """
PATH=$PWD/venv/bin:$PATH
unset PYTHONDONTWRITEBYTECODE
trap 'covey dev down --name "$0"' EXIT
covey dev up --name "$0" --managers 1 --workers 0
eval "$(covey dev env --name "$0")"
: "${COVEY_HOST:?}"
pgrep -f "^$PWD/venv/bin/python.* -m agent"
covey service create --name web "$COVEY_DEV_REGISTRY/demo/web:1"
covey exec web echo hello from a task
"""


def test_a_node_runs_a_service(tmp_path: Path) -> None:
    assert shutil.which("micromamba"), "install micromamba, with which Python 3.12 is installed"
    subprocess.run(["bash", "-euc", INSTALL, ROOT], cwd=tmp_path, check=True, timeout=900)
    argv = ["bash", "-euc", USE, f"{leftovers.prefix()}-u"]
    assert "hello from a task" in subprocess.check_output(argv, cwd=tmp_path, text=True, timeout=900)
