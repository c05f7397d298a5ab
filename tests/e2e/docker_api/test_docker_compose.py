"""The requests of Compose 5.5.1, without the fields that are empty. `tests/clients` runs the real one."""

import re
from collections.abc import Iterator
from pathlib import Path

import docker as library
import pytest
from docker.errors import APIError

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

LABELS = {"com.docker.compose.project": "shop"}


@pytest.fixture
def compose(dev: DevCluster) -> Iterator[library.APIClient]:
    """A client that has begun the project `shop`."""
    with library.APIClient(
        f"unix://{dev.paths.docker_socket('m1')}", "1.50", user_agent="compose/v5.5.1"
    ) as client:
        client.pull(dev.tools)
        client.create_network("shop_default", labels=LABELS)
        client.create_volume("shop_data", labels=LABELS)
        yield client


def create(compose: library.APIClient, image: str, name: str, inherited: str = "") -> str:
    body = {
        "Image": image,
        "Cmd": ["sleep", "1000"],
        "StopSignal": "SIGKILL",
        "Labels": LABELS | {"com.docker.compose.service": "db"},
        "HostConfig": {
            "Binds": ["shop_data:/data:rw"],
            "Mounts": [{"Type": "volume", "Source": inherited, "Target": "/anonymous"}],
            "NetworkMode": "shop_default",
            "PortBindings": {"80/tcp": [{"HostPort": "8080"}]},
        },
        "NetworkingConfig": {"EndpointsConfig": {"shop_default": {"Aliases": ["shop-db-1", "db"]}}},
    }
    return str(compose.create_container_from_config(body, name)["Id"])


def stack_file(folder: Path, image: str, volume: str) -> str:
    (folder / "stack.yml").write_text(
        f"version: '3.8'\nvolumes: {{data: {volume}}}\n"
        f"services: {{db: {{image: '{image}', command: sleep 1000, stop_signal: SIGKILL, volumes: ['data:/data']}}}}"
    )
    return str(folder / "stack.yml")


def test_a_project_is_recreated_and_handed_to_a_stack(
    dev: DevCluster, compose: library.APIClient, tmp_path: Path
) -> None:
    api, old = dev.paths.docker_socket("m1"), create(compose, dev.tools, "shop-db-1")
    compose.start(old)
    shown(api, "exec", old, "touch", "/data/row", "/anonymous/kept")
    (listed,) = compose.containers(filters={"label": "com.docker.compose.project=shop"})
    (anonymous,) = (each["Name"] for each in listed["Mounts"] if each["Destination"] == "/anonymous")
    new = create(compose, dev.tools, f"{old[:12]}_shop-db-1", anonymous)
    compose.stop(old)
    compose.remove_container(old)
    compose.rename(new, "shop-db-1")
    compose.start(new)
    assert shown(api, "exec", "shop-db-1", "ls", "/anonymous") == ["kept"]

    deploy = ("stack", "deploy", "-c", stack_file(tmp_path, dev.tools, "{}"), "shop")
    assert "`external: true` and `name: shop_" in dev.refused(*deploy)
    stack_file(tmp_path, dev.tools, "{external: true, name: shop_data}")
    assert "shop is a project of `docker compose`" in dev.refused(*deploy)
    compose.remove_container(new, force=True)
    compose.remove_network("shop_default")
    dev.covey(*deploy)
    dev.until("the task", lambda: dev.running("shop_db"))
    assert dev.covey("exec", "shop_db.1", "ls", "/data").split() == ["row"]

    dev.covey("service", "stop", "shop_db")
    with pytest.raises(APIError, match=r"400 .*service shop_db uses volume shop_data"):
        compose.remove_volume("shop_data", force=True)
    with pytest.raises(APIError, match="`covey stack rm shop`"):
        create(compose, dev.tools, "shop-db-1")


@pytest.mark.campaign
def test_no_stack_adopts_the_volume_of_a_project(
    dev: DevCluster, compose: library.APIClient, tmp_path: Path
) -> None:
    api, container = dev.paths.docker_socket("m1"), create(compose, dev.tools, "shop-db-1")
    compose.start(container)
    shown(api, "exec", container, "touch", "/data/row")
    file = stack_file(tmp_path, dev.tools, "{name: shop_data}")
    assert (
        "shop is a project of `docker compose`" in docker(api, "stack", "deploy", "-c", file, "shop").stderr
    )
    compose.remove_container(container, force=True)
    refusal = "volume shop_data belongs to project shop"
    assert refusal in dev.refused("compose", "-f", file, "-p", "other", "up", "-d")
    assert refusal in docker(api, "stack", "deploy", "-c", file, "other").stderr
    mount = "source=shop_data,target=/data,volume-label=com.docker.stack.namespace=other"
    dev.covey("service", "create", "--detach", "--name", "unchecked", "--mount", mount, dev.tools)
    dev.until(
        "a rejection", lambda: refusal in docker(api, "service", "ps", "--no-trunc", "unchecked").stdout
    )
    dev.covey("service", "rm", "unchecked")

    stack_file(tmp_path, dev.tools, "{external: true, name: shop_data}")
    shown(api, "stack", "deploy", "-c", file, "other")
    dev.until("a task that claims it", lambda: dev.running("other_db"))
    stack_file(tmp_path, dev.tools, "{name: shop_data}")
    assert refusal in docker(api, "stack", "deploy", "-c", file, "other").stderr
    assert refusal in dev.refused("stack", "deploy", "--detach", "-c", file, "other")


@pytest.mark.campaign
def test_the_data_of_a_stack_is_safe_while_it_is_handed_to_a_project(
    dev: DevCluster, compose: library.APIClient, tmp_path: Path
) -> None:
    file = Path(stack_file(tmp_path, dev.tools, "{}"))
    placed = "deploy: {placement: {constraints: [node.hostname==w1]}}, command:"
    file.write_text(file.read_text().replace("command:", placed))
    old = ("compose", "-f", str(file), "-p", "old")
    dev.covey(*old, "up", "-d")
    dev.covey(*old, "run", "-T", "db", "touch", "/data/row")
    dev.covey(*old, "down")
    with pytest.raises(APIError, match="volume old_data belongs to stack old"):
        compose.create_volume("old_data", labels={"com.docker.compose.project": "old"})

    dev.covey("volume", "move", "old_data", "--to", "m1")
    api = dev.paths.docker_socket("m1")
    shown(api, "run", "--name", "heir", "-v", "old_data:/data", dev.tools, "ls", "/data")
    assert "covey rm heir" in dev.refused(*old, "down", "-v", "--yes")
    assert "covey rm heir" in dev.refused("volume", "move", "old_data", "--to", "w2")
    assert shown(api, "start", "-a", "heir") == ["row"]
    dev.covey("rm", "heir")
    dev.covey("volume", "rm", "--force", "old_data")

    dev.covey(*old, "run", "-T", "db", "true")
    assert "Removing volume old_data" in dev.covey(*old, "down", "-v", "--yes")


@pytest.mark.campaign
def test_a_project_does_not_run_on_the_old_copy_of_a_moved_volume(
    dev: DevCluster, compose: library.APIClient
) -> None:
    api = dev.paths.docker_socket("m1")
    compose.start(create(compose, dev.tools, "first"))
    shown(api, "exec", "first", "touch", "/data/row")
    compose.remove_container("first", force=True)
    dev.covey("volume", "move", "shop_data", "--to", "w1")
    with pytest.raises(library.errors.APIError, match="only an old copy") as refused:
        create(compose, dev.tools, "second")
    for advice in re.findall("`covey (.+?)`", refused.value.explanation):
        dev.covey(*advice.split())
    compose.start(create(compose, dev.tools, "second"))
    assert shown(api, "exec", "second", "ls", "/data") == ["row"]
