"""Every part that `log-level` took in a release is still taken, and sets the level of the same code."""

from pathlib import Path

import pytest

from covey.errors import InvalidArgument
from covey.io.log_parts import find_loggers
from covey.io.logs import parse_levels

RELEASED = Path(__file__).parents[2] / "compat" / "log_parts.txt"


def test_released_parts_are_still_taken() -> None:
    gone = [part for part in RELEASED.read_text().split() if not find_loggers(part)]
    assert not gone, "add them to covey/io/log_parts.py"


@pytest.mark.parametrize(
    ("part", "loggers"),
    [
        ("manager.raft", ["manager.raft"]),
        ("manager.roles", ["manager.group.roles"]),
        ("manager.roles.role_manager", ["manager.group.roles.role_manager"]),
        ("manager.group.roles", ["manager.group.roles"]),
        ("manager.feed", ["manager.api.feed", "manager.control.visible"]),
    ],
)
def test_an_old_name_sets_the_level_of_the_code_that_had_it(part: str, loggers: list[str]) -> None:
    assert parse_levels(f"error,{part}=debug") == {"": "error", **dict.fromkeys(loggers, "debug")}


@pytest.mark.parametrize("order", [1, -1])
def test_the_longer_name_wins_in_any_order(order: int) -> None:
    parts = ["manager.ca=debug", "manager.ca.remote_access_server=error"][::order]
    assert parse_levels(",".join(parts))["manager.api.remote_access.remote_access_server"] == "error"


def test_a_typing_error_below_an_old_name_is_refused() -> None:
    with pytest.raises(InvalidArgument, match=r"'manager\.roles\.planer' is not a part"):
        parse_levels("manager.roles.planer=debug")
