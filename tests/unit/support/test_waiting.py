"""Waiting for a state tolerates a program that is not ready, and hides nothing else."""

import asyncio
import json

import pytest

from covey.errors import Bug
from tests.support.waiting import wait_until, wait_until_async


def in_a_loop(what, check, *more):
    async def check_later():
        return check()

    return asyncio.run(wait_until_async(what, check_later, *more))


pytestmark = pytest.mark.parametrize("wait", [wait_until, in_a_loop])


def test_the_page_of_a_server_that_is_starting_means_not_yet(wait) -> None:
    pages = iter(["Service Unavailable", "[]", '["up"]'])
    assert wait("a target", lambda: json.loads(next(pages))) == ["up"]


def test_a_timeout_names_the_state_the_last_error_and_the_details(wait) -> None:
    def refused():
        raise ConnectionRefusedError("port 9090")

    with pytest.raises(pytest.fail.Exception, match=r"waiting for a target\n.*port 9090.*\nthe log"):
        wait("a target", refused, 0.02, lambda: "the log")


@pytest.mark.parametrize("error", [AssertionError, Bug, KeyError])
def test_other_errors_end_the_wait_at_once(wait, error) -> None:
    def broken():
        raise error("broken")

    with pytest.raises(error):
        wait("a target", broken)
