"""Tests retries, and the error after the timeout."""

import asyncio

import pytest

from covey.client.retry import NOT_DONE, retry_unavailable, under_free_name
from covey.errors import AlreadyExists, NotLeader, Unavailable


def test_messages_between_managers_are_not_shown_to_users() -> None:
    async def ask() -> None:
        raise NotLeader("member 1674044368476120168 is not the leader")

    with pytest.raises(
        Unavailable, match=r"no manager was leader .* nothing was changed; check `covey cluster status`"
    ) as told:
        asyncio.run(retry_unavailable(ask, NOT_DONE, timeout_s=0))
    assert "member" not in str(told.value)
    assert not isinstance(told.value, NotLeader)


def test_names_that_others_take_first() -> None:
    taken = {"web"}

    async def names() -> set[str]:
        return set(taken)

    async def create(name: str) -> str:
        if name == "web-2":
            taken.add(name)  # by somebody else, since the names were listed
        if name in taken:
            raise AlreadyExists(name)
        return name

    assert asyncio.run(under_free_name("web", names, create)) == "web-3"
