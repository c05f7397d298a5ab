import os
import stat
from pathlib import Path

import pytest

from covey.errors import Corrupt
from covey.identity import (
    Identity,
    NodeIdentity,
    create_request,
    create_root,
    node_id_of,
    node_identity,
    sign_request,
)
from covey.model.states import NodeRole

CLUSTER = "0123456789abcdefghijklmno"
NOW_NS = 1_700_000_000_000_000_000


def made(directory: Path) -> NodeIdentity:
    root, key = create_root(CLUSTER, NOW_NS), node_identity.load_or_create_key(directory)
    request = create_request(key)
    identity = Identity(node_id_of(request), CLUSTER, NodeRole.WORKER)
    return NodeIdentity.of(key, sign_request(root, request, identity, NOW_NS, 10**15), root.certificate_pem)


def test_a_saved_identity_can_be_loaded_and_only_root_can_read_it(tmp_path: Path) -> None:
    directory = tmp_path / "identity"
    identity = made(directory)
    node_identity.save(directory, identity)
    assert node_identity.load(directory) == identity
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    files = {path.name: stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()}
    assert files == {"key.pem": 0o600, "root.pem": 0o600, "certificate.pem": 0o600}


def test_a_key_is_created_once(tmp_path: Path) -> None:
    assert node_identity.load_or_create_key(tmp_path / "identity") == node_identity.load_or_create_key(
        tmp_path / "identity"
    )


def test_without_a_certificate_a_host_is_not_in_a_cluster(tmp_path: Path) -> None:
    directory = tmp_path / "identity"
    assert node_identity.load(directory) is None
    identity = made(directory)
    assert node_identity.load(directory) is None  # interrupted after the key
    node_identity.save(directory, identity)
    node_identity.delete(directory)
    assert node_identity.load(directory) is None
    assert list(directory.iterdir()) == []


def test_the_error_for_an_incomplete_identity_names_the_directory(tmp_path: Path) -> None:
    for name, content in (("key.pem", None), ("root.pem", b"torn"), ("certificate.pem", b"")):
        directory = tmp_path / name
        node_identity.save(directory, made(directory))
        if content is None:
            (directory / name).unlink()
        else:
            (directory / name).write_bytes(content)
        with pytest.raises(Corrupt, match=str(directory)):
            node_identity.load(directory)


def test_the_files_fit_together_after_each_write_of_an_identity_with_another_root(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before, after = made(tmp_path), made(tmp_path)
    node_identity.save(tmp_path, before)
    loaded, rename = list[NodeIdentity | None](), os.replace

    def rename_and_load(source: str, target: Path) -> None:
        rename(source, target)
        loaded.append(node_identity.load(tmp_path))

    monkeypatch.setattr(os, "replace", rename_and_load)
    node_identity.save(tmp_path, after)
    assert loaded[-1] == after
