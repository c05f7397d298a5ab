"""Images over a cluster: the login of all nodes, pulls, lists and removal by `covey` and by Docker's clients."""

import json
from pathlib import Path

import docker as docker_py
import pytest

from devcluster.images.oci_layout import Image, text
from devcluster.paths import REGISTRY, address_of, private_registry_port
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import log_in
from tests.support.docker_api.docker_command import docker, shown
from tests.support.images.registry import registry

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


@pytest.fixture(autouse=True)
def _no_images(dev: DevCluster) -> None:
    """Remove those of earlier tests."""
    dev.covey("image", "prune", "--force", "--all")


def test_all_nodes_use_the_clusters_login(dev: DevCluster, tmp_path: Path) -> None:
    place = {"host": address_of(REGISTRY), "inside": dev.paths.netns(REGISTRY)}
    with registry(tmp_path, password=True, port=private_registry_port, **place) as private:  # type: ignore[arg-type]
        private.push(Image(layers=((text("x", "private"),),)), "team/web:1")
        image = f"{private.address}/team/web:1"
        assert "access denied" in dev.refused("image", "pull", image)
        wrong = log_in(dev, private.address, "hunter2")
        assert (wrong.returncode, "unauthorized" in wrong.stderr) == (1, True)
        assert "image 10" in dev.refused("image", "pull", "--node", "w1", image)
        right = log_in(dev, private.address, "secret")
        assert right.returncode == 0, right.stderr
        assert sorted(line.partition(":")[0] for line in dev.covey("image", "pull", image).splitlines()) == [
            "m1",
            "w1",
            "w2",
        ]
        (listed,) = json.loads(dev.covey("image", "ls", "--filter", f"reference={image}", "--format", "json"))
        assert (listed["tags"], listed["nodes"]) == ([image], ["m1", "w1", "w2"])
        removed = dev.covey("image", "rm", image)
        assert removed.count("sha256:") == 3
        assert f"no node has an image {image}" in dev.refused("image", "rm", image)
        # A manager finds the image with the login, too, and the tasks of a service are given it.
        dev.covey("service", "create", "-d", "--name", "private", "--replicas", "2", image)
        dev.until("both images", lambda: f"{private.address}/team/web" in dev.covey("image", "ls"))
        dev.covey("service", "rm", "private")
        dev.covey("logout", private.address)
        assert json.loads(dev.covey("login", "--format", "json")) == []
    logs = "".join(path.read_text(errors="replace") for path in dev.paths.root.rglob("*.log"))
    assert "hunter2" not in logs


def test_docker_manages_the_images_of_a_node(dev: DevCluster) -> None:
    api, image = dev.paths.docker_socket("w1"), f"{dev.web}:1"
    pulled = docker(api, "pull", image)
    assert f"Status: Downloaded newer image for {image}" in pulled.stdout, pulled.stderr
    assert "Image is up to date" in docker(api, "pull", image).stdout
    missing = docker(api, "pull", f"{dev.web}:nope")
    assert (missing.returncode, "no such image or tag" in missing.stderr) == (1, True)
    form = "{{.Repository}}:{{.Tag}}"
    assert shown(api, "images", "--format", form, image) == [image]
    assert shown(api, "image", "inspect", "--format", "{{.Os}} {{.RootFS.Type}}", image) == ["linux layers"]
    assert len(shown(api, "history", "-q", image)) == 2
    dev.create("web", "--constraint", "node.hostname==w1", image)
    busy = docker(api, "rmi", image)
    assert (busy.returncode, "is needed by task" in busy.stderr) == (1, True)
    docker(api, "image", "prune", "-af")
    assert shown(api, "images", "--format", form, image) == [image]
    assert "Ask a manager" in docker(api, "tag", image, "other:1").stderr
    usage = json.loads(dev.covey("system", "df", "--node", "w1", "--format", "json"))[0]
    assert (usage["images_in_use"], usage["containers_running"]) == (1, 1)
    assert 0 < usage["free_bytes"] < usage["disk_bytes"]
    dev.covey("service", "rm", "web")
    dev.until_none("remains of tasks", dev.remains)
    assert f"Untagged: {image}" in docker(api, "rmi", image).stdout


def test_docker_py_manages_images(dev: DevCluster) -> None:
    client = docker_py.DockerClient(base_url=f"unix://{dev.paths.docker_socket('w2')}", timeout=60)
    image = client.images.pull(dev.web, tag="1")
    assert image.tags == [f"{dev.web}:1"]
    assert image.attrs["Config"]["Env"]
    assert [each.id for each in client.images.list(name=dev.web)] == [image.id]
    assert client.images.get(image.short_id).id == image.id
    assert image.history()[0]["Id"] == image.id
    with pytest.raises(docker_py.errors.ImageNotFound):
        client.images.pull(dev.web, tag="nope")
    assert client.images.prune({"dangling": False})["SpaceReclaimed"] > 0
    with pytest.raises(docker_py.errors.ImageNotFound):
        client.images.get(image.id)
