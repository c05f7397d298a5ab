"""A runtime for real containers, with its own cgroup and directories."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.agents.container_bed import ContainerBed, container_bed
from tests.support.runs.leftovers import prefix

_number = count()


@pytest.fixture
def bed() -> Iterator[ContainerBed]:
    name = f"{prefix()}r{next(_number)}"
    with TemporaryDirectory(prefix=f"{name}-") as folder, container_bed(Path(folder), name) as made:
        yield made
