"""An owner and its sidecar come back from their backups, on one node, when theirs is lost."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.backups import PASSWORD

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(600),
    pytest.mark.usefixtures("quick_commands"),
]
DUMP, LOAD = "--backup-command=cat /data/rows", "--command=cat >/data/rows"
SERVICES = {
    "files": (),
    "files-side": (DUMP, "--network-of=files"),
    "dump": (DUMP,),
    "dump-side": (DUMP, "--network-of=dump"),
}
SURVIVORS = ("m1", "w2")


@pytest.fixture(autouse=True)
def destination(dev: DevCluster, tmp_path: Path) -> Iterator[None]:
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.covey("backup", "destination", "backups")
    yield
    dev.power_on()
    dev.sweep()
    dev.covey("backup", "destination", "--rm")


def test_a_restore_in_the_wrong_order_is_refused_and_its_advice_brings_both_back(dev: DevCluster) -> None:
    for node in SURVIVORS:
        dev.covey("node", "update", "--availability", "pause", node)
    for name, options in SERVICES.items():
        mount = f"--mount=source={name},target=/data"
        dev.create(name, mount, "--backup=@yearly keep-last=2", *options, dev.tools)
        dev.covey("exec", name, "sh", "-c", f"echo of {name} >/data/rows")
        dev.covey("backup", "run", name)
    for node in SURVIVORS:
        dev.covey("node", "update", "--availability", "active", node)
    nodes.power_loss(dev.paths, "w1")
    dev.until(
        "all to wait for their data",
        lambda: all("is on node w1" in dev.covey("service", "ps", name, "--no-trunc") for name in SERVICES),
    )

    for owner in ("files", "dump"):
        said = dev.refused("backup", "restore", f"{owner}-side", LOAD)
        assert f"its main service {owner} has its data elsewhere; restore that first" in said
    said = dev.refused("backup", "restore", "dump", LOAD)
    assert "`covey service stop dump-side`, and restore that last" in said
    assert not [each for node in SURVIVORS for each in dev.paths.state(node).glob("volumes/[!.]*")]
    assert not any(each.service.unloaded for each in dev.call(lambda client: client.services()))

    dev.covey("backup", "restore", "files")
    dev.covey("backup", "restore", "files-side", LOAD)
    dev.covey("service", "stop", "dump-side")
    dev.covey("backup", "restore", "dump", LOAD)
    dev.covey("backup", "restore", "dump-side", LOAD)

    for name in SERVICES:
        assert dev.covey("exec", name, "cat", "/data/rows").strip() == f"of {name}"
        assert dev.spread(name) == dev.spread(name.removesuffix("-side"))

    again = ("backup", "restore", "--force", "dump-side", "--command=false")
    dev.covey("service", "stop", "dump-side", "dump")
    assert "its main service dump is not running; start that first" in dev.refused(*again)
    dev.covey("service", "start", "dump")
    said = dev.refused(*again)
    assert "dump-side.1 still accepts connections through dump" in said
    assert "no connections" not in said
