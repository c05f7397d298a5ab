"""Gives the nodes of a dev cluster certificates from the past or the future, or clocks of their own."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from covey.identity import RootAuthority, create_request, node_identity, sign_request
from covey.io.files import write_atomic
from devcluster import nodes
from manager.backups.runner import archive
from tests.support.clusters.dev_cluster import DevCluster

DAY_NS = 86_400 * 1_000_000_000


def root_of(dev: DevCluster, folder: Path) -> RootAuthority:
    path = folder / f"backup-{os.urandom(4).hex()}"
    dev.covey("cluster", "backup", "--unencrypted", str(path))
    backup = archive.open_archive(path, "")
    root = archive.check_content(backup, backup.objects()).root_ca
    return RootAuthority(root.certificate_pem.encode(), root.key_pem.encode())


def issue(dev: DevCluster, root: RootAuthority, node: str, days: int) -> None:
    """Give a node the certificate that a manager would have signed `days` from now."""
    folder = dev.paths.state(node) / "identity"
    own = node_identity.load(folder)
    assert own is not None
    signed_ns = time.time_ns() + days * DAY_NS
    certificate = sign_request(root, create_request(own.key_pem), own.identity, signed_ns, 90 * DAY_NS)
    node_identity.save_certificate(folder, type(own).of(own.key_pem, certificate, own.root_pem))


@contextmanager
def own_clocks() -> Iterator[None]:
    """Have the coveyds that are started meanwhile, and their processes, follow `set_clock`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONPATH", str(Path(__file__).with_name("wrong_clock")))
        yield


def set_clock(dev: DevCluster, node: str, ahead_s: int) -> None:
    write_atomic(dev.paths.home(node) / "clock", str(ahead_s).encode())


def off_for_100_days(dev: DevCluster, root: RootAuthority, *names: str) -> None:
    for node in names:
        nodes.power_loss(dev.paths, node)
    for node in names:
        issue(dev, root, node, -100)


def boot(dev: DevCluster, *names: str) -> None:
    for node in names:
        nodes.boot(dev.paths, node)
    for node in names:
        nodes.wait_for_answer(dev.paths, node)
