"""Finds the programs of other projects that `make clients` runs against Covey."""

import os
import shutil
from pathlib import Path

import pytest

FOLDERS = "COVEY_CLIENTS"
"""The variable that names folders with these programs, separated by colons. They are searched before PATH."""

_FROM_CONDA_FORGE = {
    "traefik": "traefik",
    "docker": "docker-cli",
    "docker-compose": "docker-compose",
    "buildah": "buildah netavark",
}
_FROM_PYPI = {"ansible-playbook": "ansible docker requests jsondiff"}


def search_path() -> str:
    """PATH, with the folders of `COVEY_CLIENTS` first."""
    folders = [str(Path(each).absolute()) for each in os.environ.get(FOLDERS, "").split(os.pathsep) if each]
    return os.pathsep.join([*folders, os.environ["PATH"]])


def program(name: str) -> Path:
    """Where a program is. Without it the test fails, and says how to install it."""
    found = shutil.which(name, path=search_path())
    if found is None:
        pytest.fail(f"{name} is neither on PATH nor in a folder of {FOLDERS}. {how_to_install(name)}", False)
    return Path(found)


def how_to_install(name: str) -> str:
    """The commands that install a program below `build`."""
    if name in _FROM_PYPI:
        folder = "build/clients-pypi"
        command = f"python3 -m venv {folder} && {folder}/bin/pip install {_FROM_PYPI[name]}"
    else:
        folder = "build/clients"
        command = f"micromamba create -p ./{folder} -c conda-forge {' '.join(_FROM_CONDA_FORGE.values())}"
    return f"Install it with `{command}`, and add {folder}/bin to {FOLDERS}."
