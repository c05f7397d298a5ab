"""What `covey stack` says of stack files, and the grants that a stack remembers."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster
from tests.support.commands.cli_command import covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix

ALLOW, REVOKE = "--allow=host-network", "--revoke=host-network"
ON_HOST = "{image: web, network_mode: host, ports: ['80']}"


@pytest.fixture
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-files-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def stack(cluster: FakeCluster | None, folder: Path, services: str, *words: str, code: int = 0) -> str:
    """Run `covey stack WORDS` on a file with these services, and return all that it prints."""
    (folder / "stack.yml").write_text(f"services: {services}")
    return "".join(covey(cluster, "stack", *words, "-c", str(folder / "stack.yml"), code=code))


def test_the_host_network_needs_a_grant_which_the_stack_remembers(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    def deploy(services: str, *words: str, code: int = 0) -> str:
        return stack(fake_cluster, tmp_path, services, "deploy", "-d", *words, code=code)

    def on_host() -> set[str]:
        rows = listed(fake_cluster, "service", "ls")
        return {row["name"] for row in rows if row["spec"]["task"]["networks"][0]["target"] == "host"}

    one, two, warning = (
        f"{{a: {ON_HOST}}}",
        f"{{a: {ON_HOST}, b: {ON_HOST}}}",
        "unless the stack is deployed with",
    )
    assert warning in deploy(one, "shop")
    assert on_host() == set()
    assert "ports: this has no effect" in deploy(one, ALLOW, "shop")
    assert warning not in deploy(two, "shop")
    assert warning in deploy(one, "other")
    assert on_host() == {"shop_a", "shop_b"}

    assert "--revoke does not apply to shop_b" in deploy(one, REVOKE, "shop", code=1)
    assert warning in deploy(one, REVOKE, "--prune", "shop")
    assert "No changes" in deploy(one, "shop")
    assert on_host() == set()

    assert "leave one out" in deploy(one, ALLOW, REVOKE, "shop", code=2)
    assert "conflict" in deploy(
        "{a: {image: a, network_mode: host, networks: [default]}}", ALLOW, "x", code=1
    )
    assert "so it is not remembered" in deploy("{a: {image: web}}", ALLOW, "shop")


def test_devices_and_privileges_only_warn_until_each_is_granted(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    def deploy(devices: str, *words: str, code: int = 0) -> str:
        keys = f"privileged: true, pid: host, ipc: private, devices: [{devices}]"
        return stack(
            fake_cluster, tmp_path, f"{{a: {{image: web, {keys}}}}}", "deploy", "-d", *words, "x", code=code
        )

    def access() -> tuple[object, ...]:
        container = listed(fake_cluster, "service", "ls")[0]["spec"]["task"]["container"]
        devices = [tuple(each.values()) for each in container["devices"]]
        return container["privileged"], container["pid_mode"], container["ipc_mode"], devices

    warned = deploy("/dev/fuse, nonsense, [5]")
    assert all(f"--allow {grant}," in warned for grant in ("devices", "privileged", "host-pid"))
    assert access() == (False, "", "", [])
    assert "'nonsense' is not a device" in deploy("nonsense", "--allow=devices", code=1)
    deploy("{source: /dev/sdb, target: /dev/d, permissions: r}", "--allow=devices", "--allow=host-pid")
    assert access() == (False, "host", "", [("/dev/sdb", "/dev/d", "r")])
    deploy("/dev/fuse", "--allow=privileged", "--revoke=host-pid")
    assert access() == (True, "", "", [("/dev/fuse", "", "")])


def test_a_container_name_restarts_no_task(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    stack(fake_cluster, tmp_path, "{a: {image: web}}", "deploy", "-d", "shop")
    said = stack(fake_cluster, tmp_path, "{a: {image: web, container_name: www}}", "deploy", "-d", "shop")
    assert said == "Updated service shop_a\n"


def test_config_names_what_a_deploy_refuses_and_keeps_its_warnings(tmp_path: Path) -> None:
    said = stack(
        None, tmp_path, "{a: {image: a, networks: [my.net]}}\nnetworks: {my.net: }", "config", code=1
    )
    assert "networks.my.net: 'STACK_my.net' is not a valid name" in said
    said = stack(None, tmp_path, "{a: {image: a, ports: ['80:80']}, b: {extends: a}}", "config")
    assert "a deploy would fail: a publishes 80/tcp as well" in said
    said = stack(None, tmp_path, "{a: {links: [b]}, b: {extends: a}}", "config", code=1)
    assert "services.a.links: this has no effect" in said
    assert said.count("there is no image; write one") == 2


def test_config_names_relative_bind_mounts(tmp_path: Path) -> None:
    said = stack(None, tmp_path, "{a: {image: a, volumes: ['./conf:/conf', '/log:/log']}}", "config")
    assert f"relative bind mounts must exist on the nodes, as {tmp_path}/conf:" in said


def test_a_harmless_warning_is_given_once_whoever_deploys(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    def warned(keys: str, *words: str, folder: Path = tmp_path) -> list[str]:
        services = f"{{web: {{image: web, build: ., cap_add: [SYS_ADMIN], {keys}}}}}"
        said = stack(fake_cluster, folder, services, *(words or ("deploy", "-d", "shop")))
        return [key for key in ("web.build", "web.links", "web.cpuset", "web.cap_add") if key in said]

    fake_cluster.change(
        lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), feature_level=FEATURE_LEVEL))
    )
    links, every = "links: [db]", ["web.build", "web.links", "web.cap_add"]
    (elsewhere := tmp_path / "colleague").mkdir()
    assert warned(links, "deploy", "--plan", "shop") == every
    assert warned(links) == every
    assert warned(f"user: nobody,\n {links}", folder=elsewhere) == ["web.cap_add"]
    assert warned(links, "deploy", "--plan", "shop") == every
    assert warned(links, "config") == ["web.links"]
    assert warned(links, "deploy", "-d", "other") == every
    assert warned("cpuset: '0'") == ["web.cpuset", "web.cap_add"]
    assert warned(f"cpuset: '0', {links}") == ["web.links", "web.cap_add"]
