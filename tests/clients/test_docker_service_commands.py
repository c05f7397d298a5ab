"""The real `docker` command redeploys, scales and rolls back, and tasks use the read-only socket."""

import json

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import shown
from tests.support.docker_api.unix_http import ask, get

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

QUICK = ("--update-monitor=100ms", "--rollback-monitor=100ms", "--update-parallelism=0")
IMAGE = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
PREVIOUS_IMAGE = "{{.PreviousSpec.TaskTemplate.ContainerSpec.Image}}"


def test_a_rollback_undoes_a_scale_and_keeps_the_image(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    shown(api, "service", "create", "--quiet", "--name=web", *QUICK, f"{dev.web}:1")
    shown(api, "service", "update", "--quiet", "--image", f"{dev.web}:2", "web")
    shown(api, "service", "scale", "web=3")
    assert len(dev.running("web")) == 3
    shown(api, "service", "rollback", "--quiet", "web")
    dev.until("one task", lambda: len(dev.running("web")) == 1)
    assert shown(api, "service", "ls", "--format", "{{.Image}} {{.Replicas}}") == [f"{dev.web}:2 1/1"]


def test_a_scale_waits_also_after_a_rollout(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    slow = (
        "--health-cmd=true",
        "--health-interval=8s",
        "--health-start-interval=8s",
        "--health-start-period=1m",
    )
    shown(api, "service", "create", "--quiet", "--name=web", *QUICK, dev.tools)
    shown(api, "service", "update", "--quiet", *slow, "web")
    dev.until("its end", lambda: get(api, "/services/web")["UpdateStatus"]["State"] == "completed")
    shown(api, "service", "scale", "web=2")
    assert len(dev.running("web")) == 2


def test_a_tool_that_updates_images_sees_whether_one_changed(dev: DevCluster) -> None:
    """Shepherd updates each service to its own tag, and then compares the two specs."""
    api = dev.paths.docker_socket("m1")

    def changed_by(image: str) -> bool:
        shown(api, "service", "update", "--quiet", "--detach=false", "--image", image, "web")
        before, after = (
            shown(api, "service", "inspect", "-f", each, "web") for each in (PREVIOUS_IMAGE, IMAGE)
        )
        return before != after

    shown(api, "service", "create", "--quiet", "--name=web", *QUICK, f"{dev.web}:1")
    assert [changed_by(f"{dev.web}:{tag}") for tag in "122"] == [False, True, False]


def test_a_tag_without_a_digest_is_pinned_and_shown_as_sent(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    shown(api, "service", "create", "--quiet", "--no-resolve-image", "--name=web", *QUICK, f"{dev.web}:1")
    assert shown(api, "service", "inspect", "-f", IMAGE, "web") == [f"{dev.web}:1"]
    (found,) = json.loads(dev.covey("service", "inspect", "web"))
    assert found["revision"]["spec"]["task"]["container"]["image_digest"].startswith("sha256:")


def test_a_task_without_root_finds_itself_but_no_processes(dev: DevCluster) -> None:
    """It also has a tmpfs in which programs may run, which only the API can ask for."""
    curl = "curl -s --unix-socket /docker.sock http://docker/containers/proxy"
    script = f"{curl}/json; {curl}/top; grep /scratch /proc/mounts; echo done; exec idle"
    container = {
        "Image": dev.tools,
        "Args": ["sh", "-c", script],
        "User": "65534:65534",
        "Hostname": "proxy",
        "Mounts": [
            {"Source": "/var/run/docker-read-only.sock", "Target": "/docker.sock"},
            {"Type": "tmpfs", "Target": "/scratch", "TmpfsOptions": {"Options": [["exec"]]}},
        ],
    }
    spec = {"Name": "caddy", "TaskTemplate": {"ContainerSpec": container}}
    response, body = ask(dev.paths.docker_socket("m1"), "/services/create", "POST", given=spec)
    assert response.status == 201, body
    dev.until("its output", lambda: dev.covey("service", "logs", "--raw", "caddy").endswith("done\n"))
    itself, processes, mount, _ = dev.covey("service", "logs", "--raw", "caddy").splitlines()
    assert json.loads(itself)["Name"].startswith("/caddy.1.")
    assert "this socket is read-only" in processes
    assert "tmpfs" in mount
    assert "noexec" not in mount
