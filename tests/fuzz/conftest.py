import pytest

from tests.fuzz.campaign import TIMEOUT_S


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.root)
    item.add_marker(pytest.mark.timeout(TIMEOUT_S))
