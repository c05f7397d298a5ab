"""Receivers of notifications on the host outside a dev cluster."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from devcluster import namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.monitoring.receivers import Receivers, receivers


@contextmanager
def inbox_of(dev: DevCluster, folder: Path) -> Iterator[Receivers]:
    inside = partial(namespaces.command, dev.paths.netns(OUTSIDE))
    with receivers(folder, address_of(OUTSIDE), inside) as inbox:
        yield inbox


@contextmanager
def notified(dev: DevCluster, folder: Path) -> Iterator[Receivers]:
    """Have the cluster send its notifications to a webhook, with the shortest delay."""
    with inbox_of(dev, folder) as inbox:
        (folder / "urls").write_text(inbox.hook)
        dev.covey("secret", "create", "alerts", str(folder / "urls"))
        dev.covey("cluster", "update", "--notify", "alerts", "--notify-after", "10s")
        try:
            yield inbox
        finally:
            dev.covey("cluster", "update", "--notify", "none")
