"""The fixture of the tests with a real HAProxy."""

from collections.abc import Iterator

import pytest

from tests.support.routes.proxy_bed import ProxyBed, proxy_bed


@pytest.fixture
def bed() -> Iterator[ProxyBed]:
    with proxy_bed() as made:
        yield made
