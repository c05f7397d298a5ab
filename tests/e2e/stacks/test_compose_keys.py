"""Keys that Docker's stacks ignore: in stacks, in projects, and in a project that an earlier release has made."""

from pathlib import Path

import pytest

from tests.e2e.stacks.test_compose import Folder
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.releases.released import V0_3, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

FILE = """
x-quick: &quick
  image: {tools}
  stop_grace_period: 0s
  deploy: {{update_config: {{monitor: 100ms}}}}
services:
  db: {{<<: *quick, command: [idle]}}
  app: {{<<: *quick, command: [idle], links: ['db:database'], entrypoint: [], {app}}}
  alone: {{<<: *quick, command: [idle], network_mode: none}}
  shell: {{<<: *quick, command: [sh, -c, 'cat; echo closed; exec idle'], stdin_open: true}}
"""
JOB = "  job: {{<<: *quick, command: [echo], links: [db], deploy: {{mode: replicated-job}}}}\n"


def write(shop: Folder, text: str = FILE, app: str = "") -> None:
    (shop.path / "compose.yaml").write_text(text.format(tools=shop.dev.tools, app=app))


def interfaces(shop: Folder, key: str) -> list[str]:
    return shop.compose("exec", key, "ls", "/sys/class/net").split()


def test_they_count_as_in_compose(dev: DevCluster, tmp_path: Path) -> None:
    shop = Folder(dev, tmp_path)
    secret = "secrets: {{empty: {{file: empty}}}}\n"
    (shop.path / "empty").touch()
    write(shop, FILE + secret, "secrets: [empty], environment: {T: '{{range .}}'}")
    assert "Warning" not in shop.compose("up", "-d")
    look = 'echo "$T"; wc -c < /run/secrets/empty; ping -c1 -W5 database > /dev/null'
    assert shop.compose("exec", "app", "sh", "-c", look).split("\n") == ["{{range .}}", "0", ""]
    assert "eth0" not in interfaces(shop, "alone")
    assert "closed" not in shop.compose("logs", "shell")


STACK = """
x-quick: &quick {{stop_grace_period: 0s, x-drain-time: 0s, deploy: {{update_config: {{monitor: 1s}}}}}}
services:
  migrate: {{image: {tools}, command: [sh, -c, '{command}'], restart: "no", <<: *quick}}
  alone: {{image: {tools}, command: [idle], network_mode: none, <<: *quick}}
  web: {{image: {web}:1, ports: ["8471:80"], labels: [c={command}], depends_on: [migrate], <<: *quick}}
networks:
  default: {{driver_opts: {{com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}}
"""


def test_a_stack_runs_a_command_once_and_keeps_its_protections(dev: DevCluster, tmp_path: Path) -> None:
    def deploy(command: str) -> int:
        """Return how many tasks the command has had."""
        (tmp_path / "s.yml").write_text(STACK.format(tools=dev.tools, web=dev.web, command=command))
        dev.covey("stack", "deploy", "-c", str(tmp_path / "s.yml"), "--rollback-on-failure", "keys")
        return len(dev.covey("service", "ps", "-q", "keys_migrate").split())

    assert [deploy("echo ran"), deploy("echo ran"), deploy("echo again")] == [1, 1, 2]
    assert dev.covey("stack", "history", "keys").count("succeeded") == 2
    assert "keys_migrate" not in dev.covey("cluster", "status")
    dev.covey("stack", "rollback", "keys")
    assert len(dev.covey("service", "ps", "-q", "keys_migrate").split()) == 2
    assert "eth0" not in dev.covey("exec", "keys_alone", "ls", "/sys/class/net")
    assert "127.0.0.1:8471" in dev.covey("service", "ls")
    assert not dev.answers("m1", 8471)


@pytest.mark.campaign
def test_a_project_of_an_earlier_release_keeps_its_tasks_until_they_change(
    dev: DevCluster, tmp_path: Path
) -> None:
    shop, release = Folder(dev, tmp_path), Release(tmp_path / "released", V0_3)

    def tasks() -> dict[str, set[str]]:
        return {name: set(dev.covey("service", "ps", "-q", name).split()) for name in shop.services()}

    def renewed(*words: str) -> tuple[set[str], str]:
        before, said = tasks(), shop.compose("up", "-d", *words)
        return {name.removeprefix("shop_") for name, ids in tasks().items() if ids - before[name]}, said

    write(shop, FILE + JOB)
    file = str(shop.path / "compose.yaml")
    release.run("-m", "covey.cli", "compose", "-f", file, "up", "-d", COVEY_HOST=shop.variables["COVEY_HOST"])
    for words, expected in ((["--dry-run"], set[str]()), ([], {"alone"}), ([], set[str]())):
        keys, said = renewed(*words)
        assert keys == expected  # a key that protects does not wait
        for key in ("entrypoint: []", "stdin_open", "links"):
            assert f"`{key}` has no effect yet" in said
    assert "`covey compose up -d --no-deps --force-recreate shell`" in said
    assert "eth0" not in interfaces(shop, "alone")
    shop.compose("exec", "app", "ping", "-c1", "-W5", "database")

    assert renewed("--no-deps", "--force-recreate", "shell")[0] == {"shell"}
    write(shop, FILE + JOB, "environment: {A: b}")
    keys, said = renewed()
    assert (keys, "entrypoint" in said, "stdin_open" in said) == ({"app"}, False, False)

    write(shop, FILE + JOB, "environment: {A: b}, stdin_open: true")  # now it is a change like any other
    assert renewed()[0] == {"app"}
    assert not renewed()[0]
