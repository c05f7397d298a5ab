"""Finds the programs of other projects that `make clients` and `make campaign` run against Covey."""

import os
import shutil
from pathlib import Path

import pytest

from devcluster.paths import CHECKOUT

FOLDERS = "COVEY_CLIENTS"
"""The variable that names folders with these programs, separated by colons. They are searched before PATH."""

HOW_TO_INSTALL = f"Run `make client-programs` without {FOLDERS}, or add the program's folder to {FOLDERS}."
_INSTALLED = (
    CHECKOUT / "build/clients/bin",
    CHECKOUT / "build/clients-pypi/bin",
    CHECKOUT / "build/clients-npm",
    CHECKOUT / "build/clients-buildx/bin",
)  # by tests/clients/install.sh


def search_path() -> str:
    """PATH, after the folders of `COVEY_CLIENTS`, or else those of `make client-programs`."""
    named = [Path(each).absolute() for each in os.environ.get(FOLDERS, "").split(os.pathsep) if each]
    return os.pathsep.join([*map(str, named or _INSTALLED), os.environ["PATH"]])


def program(name: str) -> Path:
    """Where a program is. Without it the test fails, and says how to install it."""
    found = shutil.which(name, path=search_path())
    if found is None:
        pytest.fail(f"{name} is not installed. {HOW_TO_INSTALL}", False)
    return Path(found)


def node_modules(package: str) -> Path:
    """The folder `node_modules` that has a package of npm. Without one the test fails."""
    for folder in search_path().split(os.pathsep):
        if Path(folder, "node_modules", package).is_dir():
            return Path(folder, "node_modules")
    pytest.fail(f"{package} is not installed for Node. {HOW_TO_INSTALL}", False)
