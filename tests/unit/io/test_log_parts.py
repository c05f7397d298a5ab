"""The parts of `log-level` are modules; unknown parts have no effect."""

import pytest

from covey.io.logs import parse_levels


def test_packages_and_modules_are_parts() -> None:
    levels = parse_levels("error,manager.group=debug,manager.raft.log=info")
    assert levels == {"": "error", "manager.group": "debug", "manager.raft.log": "info"}


@pytest.mark.parametrize("part", ["manager.roles", "manager.raft.io.wal", "asyncio", "Manager"])
def test_an_unknown_part_has_no_effect(part: str) -> None:
    assert parse_levels(f"error,{part}=debug,node=info") == {"": "error", "node": "info"}
