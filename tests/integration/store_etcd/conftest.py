"""One etcd for all tests of a file that leave it as it is."""

from collections.abc import Iterator

import pytest

from tests.support.store.etcd_server import Server, running


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with running() as server:
        yield server
