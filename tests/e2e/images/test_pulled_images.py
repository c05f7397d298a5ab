"""A pulled image can be tagged, saved, pushed and committed to, like any other."""

import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from threading import Timer

import pytest

from gateway.docker_api.local.cluster_images import LIST_WAIT_S
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import get
from tests.support.images.loaded_images import listed, load, remove_name

pytestmark = pytest.mark.root


@pytest.fixture
def api(dev: DevCluster) -> Iterator[Path]:
    yield dev.paths.docker_socket("m1")
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)


def test_a_container_is_committed_and_pushed(dev: DevCluster, api: Path) -> None:
    name = f"{dev.web}-committed"
    shown(api, "run", "-d", "--name=box", f"{dev.web}:1")
    shown(api, "exec", "box", "sh", "-c", "echo kept >/new; rm /etc/group")
    shown(api, "commit", "-c", 'ENTRYPOINT ["sh", "-c", "cat /new; test ! -e /etc/group"]', "box", name)
    assert get(api, "/containers/box/json")["State"]["Status"] == "running"
    assert shown(api, "run", "--name=second", name) == ["kept"]
    assert get(api, f"/images/{name}/json")["RepoDigests"] == []
    (digest,) = (line.split()[-1] for line in shown(api, "push", name) if "digest: " in line)
    assert get(api, f"/images/{name}/json")["RepoDigests"] == [f"{name}@{digest}"]
    assert "is using image" in docker(api, "rmi", name).stderr


def test_covey_saves_and_tags_what_a_worker_has_pulled(dev: DevCluster, api: Path, tmp_path: Path) -> None:
    dev.covey("image", "pull", "--node", "w1", f"{dev.web}:2")
    dev.covey("image", "save", "-o", str(tmp_path / "web.tar"), f"{dev.web}:2")
    dev.covey("image", "tag", f"{dev.web}:2", "tagged")
    dev.covey("image", "load", "-i", str(tmp_path / "web.tar"), "-t", "loaded")
    pulled = get(dev.paths.docker_socket("w1"), f"/images/{dev.web}:2/json")["Id"]
    assert {get(api, f"/images/{each}/json")["Id"] for each in ("tagged", "loaded")} == {pulled}


@pytest.mark.campaign
def test_a_prune_or_a_short_disk_takes_an_image_that_lost_its_name(dev: DevCluster, api: Path) -> None:
    first, second = load(dev, "app", "1"), load(dev, "app", "2")
    assert listed(dev)[first].image.config.digest in dev.covey("image", "prune", "-f")
    third = load(dev, "app", "3")
    assert listed(dev).keys() & {first, second, third} == {second, third}
    blobs = dev.paths.state("m1") / "blobs"
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "blobs", blobs], check=True)
    try:
        dev.until("the untagged image to go", lambda: second not in listed(dev), 120)
    finally:
        subprocess.run(["umount", "--lazy", blobs], check=True)
    assert third in listed(dev)


@pytest.mark.campaign
def test_a_busy_manager_is_awaited_for_one_image(dev: DevCluster, api: Path) -> None:
    load(dev, "late", "late")
    dev.kill("m1", "manager", signal.SIGSTOP)
    (resume := Timer(LIST_WAIT_S + 2, dev.kill, ("m1", "manager", signal.SIGCONT))).start()
    try:
        assert get(api, "/images/late/json")["RepoTags"] == ["late:latest"]
    finally:
        resume.join()
