"""Each test has a cluster of its own."""

from collections.abc import Iterator

import pytest

from tests.apps.app_cluster import DevAppCluster, own_cluster


@pytest.fixture
def dev() -> Iterator[DevAppCluster]:
    """One manager and two workers."""
    with own_cluster(workers=2) as made:
        yield made
