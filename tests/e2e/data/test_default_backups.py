"""What is saved with no option but the destination."""

import os
import re
from pathlib import Path

import pytest

from covey.client.backups import BackupClient
from covey.model.objects import BackupSeries
from devcluster import cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.data.backups import PASSWORD

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]
ON_W1 = ("--constraint", "node.hostname==w1")


def test_naming_a_destination_is_enough(dev: DevCluster, tmp_path: Path) -> None:
    def series() -> list[BackupSeries]:
        return dev.call(lambda client: BackupClient(client.channel).series())

    def saved() -> set[str]:
        return {each.id.rpartition(".")[0] for each in series() if each.good_id}

    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.create("site", "--mount=source=pages,target=/data", *ON_W1, "--replicas=2", dev.tools)
    dev.create(
        "cache", "--mount=source=cache,target=/data", "--mount=target=/x", *ON_W1, "--backup=none", dev.tools
    )
    (dev.paths.state("w1") / "volumes/pages/data/index").write_text("1" * 2_000_000)
    named = warm_covey.run(
        ("backup", "destination", "backups"), os.environ | cluster.exports(dev.paths, "m1"), 120
    )
    try:
        assert (named.returncode, named.stdout) == (0, f"{tmp_path}/root\n")
        for line in (
            r"cluster.state +@hourly",
            r"pages +site +w1 +2\S*MB +0 3 \* \* \* keep-daily=7",
            r"cache +cache +w1 .* it says none;",
            r"\(anonymous\) /x +cache +it ends with its task",
        ):
            assert re.search(f"^{line}", named.stderr, re.MULTILINE), named.stderr
        assert "Backups of volumes: * * * * * *" in dev.covey(
            "cluster", "update", "--volume-backup", "* * * * * *"
        )
        dev.until("the backups", lambda: saved() >= {"cluster.state", "site.1.pages"}, 120)
        assert [each.source.volume for each in series() if each.source.service] == ["pages"]
    finally:
        dev.covey("backup", "destination", "--rm")
    dev.until("the end of all series", lambda: not series(), 120)
