"""Volumes are saved throughout an upgrade, and the archives of 0.8.0 are restored and expire beside the trees."""

from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from tests.support.clusters.locked_managers import restart
from tests.support.clusters.managers import several_managers
from tests.support.data import odd_tree
from tests.support.data.backups import PASSWORD
from tests.support.releases.released import V0_8, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(1800)]
NODES = ("w1", "w2")  # each has a service and a volume of its name


def test_backups_go_on_through_an_upgrade(tmp_path: Path) -> None:
    release = Release(tmp_path / "release", V0_8)
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("oldtrees", managers=1, workers=2))
        old = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
        covey = partial(dev.covey, timeout_s=300)
        files = {name: dev.paths.state(name) / f"volumes/{name}/data" for name in NODES}

        def upgrade(node: str) -> None:
            restart(dev, node)
            dev.until_agents_answer()

        def forms(name: str) -> list[bool]:
            backups = dev.rows("backup", "ls", name)[0]["backups"]
            assert isinstance(backups, list)
            return [each["is_tree"] for each in backups]

        old("secret", "create", "backups", str(tmp_path / "secret"))
        old("backup", "destination", "backups")
        for name in NODES:
            place = (f"--mount=source={name},target=/data", f"--constraint=node.hostname=={name}")
            old("service", "create", f"--name={name}", *place, "--backup=@yearly keep-last=2", dev.tools)
            (odd_tree.make_volume(files[name]) / "linked link").unlink()
        before = {name: odd_tree.describe_volume(files[name]) for name in NODES}
        archive = covey("backup", "run", "w1").strip()
        upgrade("w1")
        tree = covey("backup", "run", "w1").strip()  # the old leader, with a new agent
        upgrade("m1")
        dev.until(
            "the new level", lambda: dev.call(lambda client: client.cluster()).feature_level == FEATURE_LEVEL
        )
        late = covey("backup", "run", "w2").strip()  # the new leader, with an old agent
        assert (forms("w1"), forms("w2")) == ([False, True], [False])
        covey("service", "stop", *NODES)
        assert "upgrade" in dev.refused("backup", "restore", "--force", late)
        upgrade("w2")
        covey("backup", "run", "w2")
        covey("backup", "run", "w2")
        assert forms("w2") == [True, True], "the archive has expired"
        assert "shrunk" not in covey("cluster", "status")
        for backup in (archive, tree):
            (files["w1"] / "plain").write_text("changed")
            covey("backup", "restore", "--force", backup)
            assert odd_tree.describe_volume(files["w1"]) == before["w1"]
            assert " /data/plain\n" in covey("backup", "files", backup)
            covey("backup", "cp", "--force", backup, "/data/plain", str(tmp_path))
            assert (tmp_path / "plain").read_bytes() == (files["w1"] / "plain").read_bytes()
