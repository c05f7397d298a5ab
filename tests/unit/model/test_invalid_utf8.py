"""Tests text that is not valid UTF-8, for which msgspec raises `UnicodeDecodeError`, not one of its own errors."""

from collections.abc import Callable
from pathlib import Path

import pytest

from covey.errors import Corrupt, InvalidArgument
from covey.model.cluster import bootstrap, recovery
from covey.model.nodes import node_config
from covey.parse.registry_login import find_login

PACKED = b"\x81\xaacluster_id\xa1\x80"
JSON = b'{"state_dir": "\x80"}'


@pytest.mark.parametrize(
    ("load", "data"),
    [
        (bootstrap.load, b"\x82\xa6format\x02\xa7cluster\x81\xa2id\xa1\x80"),
        (recovery.load, PACKED),
        (node_config.load, JSON),
    ],
)
def test_invalid_files_are_reported_as_corrupt(
    load: Callable[[Path], object], data: bytes, tmp_path: Path
) -> None:
    (tmp_path / "file").write_bytes(data)
    with pytest.raises(Corrupt, match="file"):
        load(tmp_path / "file")


def test_a_docker_configuration_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="line 1 is not text"):
        find_login("r/image", {"config.json": b'{"auths": {"r": {"auth": "\x80"}}}'}, lambda *_: None)
