"""Keys that Docker's stacks ignore: in stacks and in projects."""

from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.stacks.compose_folder import ComposeFolder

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


def write(shop: ComposeFolder, text: str = FILE, app: str = "") -> None:
    (shop.path / "compose.yaml").write_text(text.format(tools=shop.dev.tools, app=app))


def interfaces(shop: ComposeFolder, key: str) -> list[str]:
    return shop.compose("exec", key, "ls", "/sys/class/net").split()


def test_they_count_as_in_compose(dev: DevCluster, tmp_path: Path) -> None:
    shop = ComposeFolder(dev, tmp_path)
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
