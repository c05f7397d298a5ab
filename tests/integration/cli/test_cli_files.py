"""Tests `covey secret` and `covey config` as processes, with a real control API."""

import json
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey import limits
from tests.support.commands.cli_command import SHORT_MONITOR, covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix

BINARY = b"\xff\x00\r\n\xfe"


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-cli-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def test_a_config_keeps_its_bytes_and_a_secret_shows_none(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file = tmp_path / "data"
    file.write_bytes(BINARY)
    for noun in ("secret", "config"):
        file_id, _ = covey(
            fake_cluster, noun, "create", "-l", "a=b", "--template-driver", "golang", "bin", str(file)
        )
        assert covey(fake_cluster, noun, "ls", "-q", "--filter", "label=a=b", "-f", "name=bi")[0] == file_id
        (row,) = listed(fake_cluster, noun, "list")
        assert (row["id"], row["spec"]["name"], row["spec"]["templated"]) == (file_id.strip(), "bin", True)
        (shown,) = json.loads(covey(fake_cluster, noun, "inspect", "bin")[0])
        assert shown.pop("data", None) == (None if noun == "secret" else "/wANCv4=")
        assert shown == row
    assert "(5 bytes that are not text" in covey(fake_cluster, "config", "inspect", "--pretty", "bin")[0]
    file.write_text("text")
    covey(fake_cluster, "config", "update", "bin", str(file))
    assert covey(fake_cluster, "config", "inspect", "--pretty", "bin")[0].endswith("\nData:\ntext\n")
    for noun in ("secret", "config"):
        assert covey(fake_cluster, noun, "remove", "bin")[0] == "bin\n"


def test_a_new_version_updates_services_and_a_rollback_brings_the_old_one_back(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    file = tmp_path / "password"
    file.write_text("one-SECRET")
    update = ("secret", "update", "db", str(file))
    covey(fake_cluster, "secret", "create", "db", str(file))
    covey(
        fake_cluster,
        "service",
        "create",
        "-q",
        *SHORT_MONITOR,
        "--name",
        "web",
        "--secret",
        "source=db,mode=0400",
        "img:1",
    )
    assert covey(fake_cluster, *update)[1] == "Note: db already has this data, so there is no new version\n"
    file.write_text("two-SECRET")
    said = covey(fake_cluster, *update, "--plan")[0]
    assert said.startswith("db would get version 2\nServices that would be updated: web\nThis is only a plan")
    out, err = covey(fake_cluster, *update, "--no-roll")
    assert (out, "web keeps version 1; `covey secret update db`" in err) == ("db has version 2\n", True)
    out, err = covey(fake_cluster, "secret", "update", "--label-add", "a=b", "db")
    assert (out, err) == ("db is at version 2\n", "")
    assert "verify: Service web converged" in covey(fake_cluster, "secret", "update", "db")[0]
    assert (
        "secret db: version 1 mode 0400 → version 2 mode 0400"
        in covey(fake_cluster, "service", "history", "web")[0]
    )
    assert "version 2 mode 0400 → version 1" in covey(fake_cluster, "service", "rollback", "--plan", "web")[0]
    covey(fake_cluster, "service", "rollback", "-q", "web")
    assert "- db version 1 mode 0400" in covey(fake_cluster, "service", "inspect", "--pretty", "web")[0]
    file.write_text("three-SECRET")
    out, err = covey(fake_cluster, *update, "--revoke")
    assert "Versions that are deleted: 1, 2\nServices that are updated: web\n" in out
    assert "SECRET" not in out + err
    assert "secret db is used by service web" in covey(fake_cluster, "secret", "rm", "db", code=1)[1]
    covey(fake_cluster, "service", "rm", "web")


def test_what_cannot_be_stored_is_refused_before(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    empty, large = tmp_path / "empty", tmp_path / "large"
    empty.touch()
    large.write_bytes(bytes(limits.config_bytes_max + 1))
    for source, says in (
        (empty, f"{empty} is empty; a config needs at least one byte"),
        (large, f"{large} is larger than 1024000 bytes, the maximum for a config"),
        (tmp_path, f"cannot read {tmp_path}: Is a directory"),
        ("PASSWORD", "Error: FILE does not exist; give the path of a file, or - to read"),
        ("PASSWORD" * 99, "Error: FILE does not exist"),
    ):
        _, err = covey(fake_cluster, "config", "create", "bad", str(source), code=2)
        assert says in err
        assert "PASSWORD" not in err  # it may be the data itself, typed by mistake
    large.write_bytes(bytes(limits.config_bytes_max))
    covey(fake_cluster, "config", "create", "bad", str(large))
    (shown,) = json.loads(covey(fake_cluster, "config", "inspect", "bad")[0])
    assert b64decode(shown["data"]) == large.read_bytes()
    assert (
        "config bad already exists" in covey(fake_cluster, "config", "create", "bad", str(large), code=1)[1]
    )
    _, err = covey(fake_cluster, "config", "update", "--revoke", "--no-roll", "bad", code=2)
    assert "--revoke and --no-roll cannot be combined" in err
    assert (
        "no version 7; choose one of: 1"
        in covey(fake_cluster, "config", "inspect", "--version", "7", "bad", code=1)[1]
    )
    _, err = covey(fake_cluster, "service", "create", "--config", "nosuch", "img:1", code=1)
    assert "there is no config 'nosuch'; `covey config ls` lists them" in err
