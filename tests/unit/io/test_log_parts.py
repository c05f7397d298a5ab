"""The old names of parts that a release took set the level of the same code; unknown parts have no effect."""

import pytest

from covey.io.log_parts import _MOVED, find_loggers
from covey.io.logs import parse_levels


def test_old_names_lead_to_modules_that_exist() -> None:
    gone = [old for old, new in _MOVED.items() if find_loggers(old)[:1] != [new]]
    assert not gone, "correct their present names in covey/io/log_parts.py"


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


@pytest.mark.parametrize("part", ["manager.roles.planer", "manager.raft.io.wal", "asyncio", "Manager"])
def test_an_unknown_part_has_no_effect(part: str) -> None:
    assert parse_levels(f"error,{part}=debug,node=info") == {"": "error", "node": "info"}
