"""A pulled image can be tagged, saved, pushed and committed to, like any other."""

import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Timer

import pytest

from gateway.docker_api.local.cluster_images import LIST_WAIT_S
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import ask, get
from tests.support.images.loaded_images import listed, load, remove_name

pytestmark = pytest.mark.root


@pytest.fixture
def api(dev: DevCluster) -> Iterator[Path]:
    yield dev.paths.docker_socket("m1")
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)


def test_a_container_is_committed_and_pushed(dev: DevCluster, api: Path) -> None:
    def push() -> str:
        """Two pushes may differ in their digests: skopeo reuses the compressed layers that its cache knows."""
        (digest,) = (line.split()[-1] for line in shown(api, "push", name) if "digest: " in line)
        assert get(api, f"/images/{name}/json")["RepoDigests"] == [f"{name}@{digest}"]
        return digest

    name = f"{dev.web}-committed"
    shown(api, "run", "-d", "--name=box", f"{dev.web}:1")
    shown(api, "exec", "box", "sh", "-c", "echo kept >/new; rm /etc/group")
    shown(api, "commit", "-c", 'ENTRYPOINT ["sh", "-c", "cat /new; test ! -e /etc/group"]', "box", name)
    assert get(api, "/containers/box/json")["State"]["Status"] == "running"
    assert shown(api, "run", "--name=second", name) == ["kept"]
    assert get(api, f"/images/{name}/json")["RepoDigests"] == []
    digest = push()
    assert "is using image" in docker(api, "rmi", name).stderr

    shown(api, "rm", "second")
    assert shown(api, "run", "--name=third", "--pull=never", f"{name}@{digest}") == ["kept"]
    shown(api, "rm", "third")
    assert shown(api, "rmi", f"{name}@{digest}") == [f"Untagged: {name}@{digest}"]
    assert get(api, f"/images/{name}/json")["RepoDigests"] == []
    dev.covey("image", "rm", f"{name}@{push()}")
    image = get(api, f"/images/{name}/json")
    assert image["RepoDigests"] == []
    pruned = "".join(shown(api, "image", "prune", "-f"))
    assert image["Id"] not in pruned
    assert name not in pruned


def test_a_commit_has_the_changes_of_the_user_and_not_of_the_node(dev: DevCluster, api: Path) -> None:
    dev.covey(
        "run", "--name=box", "--constraint=node.hostname==m1", "-e", "A=1", dev.tools, "chmod", "777", "/etc"
    )
    assert shown(api, "diff", "box") == ["C /etc"]
    shown(api, "commit", "box", name := f"{dev.web}-changed")
    of_image = (
        get(api, f"/images/{get(api, '/containers/box/json')['Image']}/json")["Config"].get("Env") or ()
    )
    assert {*get(api, f"/images/{name}/json")["Config"]["Env"]} == {*of_image, "A=1"}
    assert shown(api, "run", "--init", "--name=second", name, "ls", "-ld", "/etc")[0].startswith("drwxrwxrwx")
    assert shown(api, "diff", "second") == []


@pytest.mark.campaign
def test_a_new_agent_ends_the_pause_of_a_commit_but_not_of_a_user(dev: DevCluster, api: Path) -> None:
    def state(name: str) -> object:
        return get(api, f"/containers/{name}/json")["State"]["Status"]

    for name in ("box", "paused"):
        shown(api, "run", "-d", f"--name={name}", dev.tools)
    shown(api, "commit", "paused", f"{dev.web}-small")
    shown(api, "pause", "paused")
    shown(api, "exec", "box", "dd", "if=/dev/zero", "of=/big", "bs=1M", "count=1", "seek=2000")
    with ThreadPoolExecutor() as pool:
        commit = pool.submit(docker, api, "commit", "box", f"{dev.web}-big")
        dev.until("the commit to pause the container", lambda: state("box") == "paused")
        dev.kill("m1", "agent")
        assert commit.result().returncode
    dev.until_agents_answer()
    assert (state("box"), state("paused")) == ("running", "paused")
    shown(api, "exec", "box", "rm", "/big")
    dev.until("the managers to learn of it", lambda: "box" in dev.covey("ps", "--filter", "status=running"))


def test_the_tag_parameter_wins_and_a_new_tag_keeps_the_digest(dev: DevCluster, api: Path) -> None:
    assert f"for {dev.web}:2".encode() in ask(api, f"/images/create?fromImage={dev.web}:1&tag=2", "POST")[1]
    (digest,) = get(api, f"/images/{dev.web}:2/json")["RepoDigests"]
    assert ask(api, f"/images/{dev.web}:2/tag?repo={dev.web}:1&tag=old", "POST")[0].status == 201
    dev.covey("image", "rm", "--node=m1", f"{dev.web}:2")
    assert get(api, f"/images/{dev.web}:old/json")["RepoDigests"] == [digest]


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


def test_a_manager_that_restarts_is_awaited_for_its_images(dev: DevCluster, api: Path) -> None:
    load(dev, "kept", "kept")
    dev.kill("m1", "manager")
    assert get(api, "/images/kept/json")["RepoTags"] == ["kept:latest"]


def test_a_restart_does_not_fill_an_emptied_volume_again(dev: DevCluster, api: Path) -> None:
    shown(api, "run", "--name=base", dev.tools, "sh", "-c", "mkdir /a /b; touch /a/job /b/job")
    shown(api, "commit", "base", name := f"{dev.web}-jobs")
    arguments = ("-v", "queue:/a", "-v", "/b", name, "sh", "-c", "find /a /b -type f; rm -f /a/job /b/job")
    assert shown(api, "run", "--name=box", *arguments) == ["/a/job", "/b/job"]
    assert shown(api, "start", "-a", "box") == []
    assert shown(api, "run", "--name=new", *arguments) == ["/a/job", "/b/job"]
