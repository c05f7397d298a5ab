"""The command on a machine that lacks what only Linux has."""

import asyncio
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from cli.app import run_command
from cli.terminal import write_output
from covey.builds.builder import find_builder
from covey.errors import FailedPrecondition
from covey.model.containers.signals import signal_number
from tests.support.commands.without_linux import without_linux
from tests.support.repository import ROOT
from tests.support.waiting import TIMEOUT_S

IMPORTS = """
import importlib, pkgutil
from tests.support.commands.without_linux import without_linux
with without_linux():
    for top in ("cli", "covey.client", "gateway.dashboard"):
        for module in pkgutil.walk_packages(importlib.import_module(top).__path__, f"{top}."):
            importlib.import_module(module.name)
    import devcluster.commands, node.__main__
"""


def test_all_commands_can_be_imported() -> None:
    subprocess.run([sys.executable, "-c", IMPORTS], cwd=ROOT, check=True, timeout=4 * TIMEOUT_S)


@pytest.mark.parametrize(
    "command", ["init", "leave", "node ls", "dev ls", "system install --unit-dir={folder}"]
)
def test_what_acts_on_this_host_says_that_it_needs_linux(
    command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with without_linux():
        assert run_command([f"--host=unix://{tmp_path}/s", *command.format(folder=tmp_path).split()])
    assert "needs Linux" in capsys.readouterr().err


def test_the_builder_to_install_is_docker(tmp_path: Path) -> None:
    with without_linux(), pytest.raises(FailedPrecondition, match="install Docker"):
        find_builder({"PATH": str(tmp_path)})


def test_output_is_written(capfd: pytest.CaptureFixture[str]) -> None:
    with without_linux():
        asyncio.run(write_output(b"words"))
    assert capfd.readouterr().out == "words"


def test_signals_have_the_numbers_of_linux() -> None:
    of_linux = dict(signal.Signals.__members__)
    assert {name: signal_number(name) for name in of_linux} == of_linux
