"""The log in etcd, held to what every log owes the store."""

import pytest

from manager.store.log.log import Log
from tests.support.store import log_contract as contract
from tests.support.store.etcd_server import Server, open_leading

pytestmark = pytest.mark.root

globals().update({name: test for name, test in vars(contract).items() if name.startswith("test_")})


@pytest.fixture
def open_log(server: Server, request: pytest.FixtureRequest) -> contract.Open:
    """Give a way to open one that leads, again and again in the same place."""

    async def make() -> Log:
        return await open_leading(server.access(), request.node.name)

    return make
