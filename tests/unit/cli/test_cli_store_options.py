"""Tests the etcd options of `covey init`, and the error if aetcd is not installed."""

import sys
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from cli.store_options import etcd_options, store_options
from covey.client.daemon import StoreOptions
from covey.errors import FailedPrecondition
from covey.model.cluster.store_access import credential
from manager.store.log.etcd.io.etcd_client import load_rpc


def parsed(*arguments: str) -> StoreOptions | str | None:
    """Return the parsed options, or the text of the error."""
    taken: list[StoreOptions | None] = []

    @click.command()
    @etcd_options
    def command(**options: object) -> None:
        taken.append(store_options(options))
        assert not options

    done = CliRunner().invoke(command, list(arguments))
    return taken[0] if done.exit_code == 0 else done.output


def test_without_options_the_managers_keep_the_state() -> None:
    assert parsed() is None


def test_files_are_named_by_their_absolute_paths(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ca.pem").write_text("pem")
    (tmp_path / "password").write_text("s3cret")
    monkeypatch.chdir(tmp_path)
    files = ("--store-ca", "ca.pem", "--store-password-file", "password")
    found = parsed("--store", "etcd://h", "--store-user", "u", "--store-prefix", "/p", *files)
    assert found == StoreOptions(
        url="etcd://h",
        ca_file=str(tmp_path / "ca.pem"),
        username="u",
        password_file=str(tmp_path / "password"),
        prefix="/p",
    )
    assert "s3cret" not in repr(found)


def test_a_symbolic_link_is_kept_so_that_it_can_be_changed(tmp_path: Path) -> None:
    link = tmp_path / "live.pem"
    for name in ("first", "renewed"):
        (tmp_path / name).write_text(name)
    link.symlink_to("first")
    found = parsed("--store", "etcd://h", "--store-ca", str(link))
    assert isinstance(found, StoreOptions)
    stored = credential(found.ca_file, "--store-ca")
    link.unlink()
    link.symlink_to("renewed")
    assert stored is not None
    assert stored.read() == b"renewed"


def test_etcd_options_without_an_etcd_cluster_are_refused() -> None:
    assert "add --store etcd://" in str(parsed("--store-user", "u"))
    assert "does not exist" in str(parsed("--store", "etcd://h", "--store-ca", "/not/there"))


def test_the_error_for_a_missing_aetcd_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("aetcd", "aetcd.rpc"):
        monkeypatch.setitem(sys.modules, name, None)
    with pytest.raises(FailedPrecondition, match="pip install aetcd"):
        load_rpc()
