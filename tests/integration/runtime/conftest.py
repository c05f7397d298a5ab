"""A runtime for real containers, with its own cgroup and directories."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.agents.container_bed import ContainerBed, container_bed
from tests.support.data.standby_bed import btrfs_bed
from tests.support.runs.leftovers import prefix

_number = count()


@pytest.fixture
def bed() -> Iterator[ContainerBed]:
    name = f"{prefix()}r{next(_number)}"
    with TemporaryDirectory(prefix=f"{name}-") as folder, container_bed(Path(folder), name) as made:
        yield made


@pytest.fixture
def a(tmp_path: Path) -> Iterator[ContainerBed]:
    """A node with a Btrfs of its own."""
    with btrfs_bed(tmp_path / "a", f"{prefix()}sa", tmp_path / "a.img") as bed:
        yield bed


@pytest.fixture
def b(tmp_path: Path) -> Iterator[ContainerBed]:
    with btrfs_bed(tmp_path / "b", f"{prefix()}sb", tmp_path / "b.img") as bed:
        yield bed
