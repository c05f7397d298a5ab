"""Stacks on a cluster: `covey stack` and `docker stack` on the same ones."""

import json
import os
import re
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

STACK = """
version: "3.8"  # Docker 20.10 needs it
services:
  web:
    image: {web}:{version}
    ports: ["8080:80"]
    depends_on: [db]
    configs: [motd]
    stop_grace_period: 1s
    deploy: {{replicas: 2, update_config: {{monitor: 100ms, parallelism: 0}}}}
  db:
    image: {tools}
    command: {command}
    secrets: [{{source: key, mode: 0400}}]
    volumes: ["data:/data"]
    stop_grace_period: 1s
    deploy: {{update_config: {{monitor: 2s}}, rollback_config: {{monitor: 100ms}}}}
  {more}
volumes:
  data:
secrets:
  key: {{file: ./key}}
configs:
  motd: {{file: ./motd}}
"""
MORE = "old: {{image: '{tools}', command: idle, stop_grace_period: 1s}}"


class StackFolder:
    """A stack file with its secret and config, and the `covey stack` command on it."""

    def __init__(self, dev: DevCluster, folder: Path) -> None:
        self.dev = dev
        self.folder = folder
        (folder / "key").write_text("secret")
        (folder / "motd").write_text("hello")
        self.write()

    def write(self, version: int = 1, command: str = "idle", more: str = "") -> None:
        values = {"web": self.dev.web, "tools": self.dev.tools, "version": version, "command": command}
        (self.folder / "stack.yml").write_text(STACK.format(more=more.format(**values), **values))

    def run(self, verb: str, *options: str, code: int = 0) -> str:
        """Return what `covey stack VERB` prints, from another folder than that of the file."""
        arguments = ["stack", verb, "-c", str(self.folder / "stack.yml"), *options, "shop"]
        done = warm_covey.run(
            arguments, os.environ | {"COVEY_HOST": f"unix://{self.dev.paths.socket('m1')}"}, 120
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def stored(self) -> dict[str, object]:
        """Return what managers have of the stack, with names for ids, and without `depends_on`, which Docker ignores."""
        text, ids = json.dumps(self.specs(), sort_keys=True), {}
        for kind in ("network", "secret", "config"):
            for row in self.dev.rows(kind, "ls"):
                ids[str(row["id"])] = str(row.get("name") or row["spec"]["name"])  # type: ignore[index]
        for id, name in ids.items():
            text = text.replace(id, name)
        return dict(json.loads(text))

    def specs(self) -> dict[str, object]:
        specs: dict[str, object] = {
            str(row["name"]): {**dict(row["spec"]), "depends_on": None}  # type: ignore[call-overload]
            for row in self.dev.rows("service", "ls")
        }
        for kind in ("secret", "config"):
            specs |= {kind: [row["spec"] for row in self.dev.rows(kind, "ls")]}
        return specs


@pytest.fixture
def shop(dev: DevCluster, tmp_path: Path) -> StackFolder:
    return StackFolder(dev, tmp_path)


def test_both_commands_have_the_same_stacks(dev: DevCluster, shop: StackFolder) -> None:
    api = dev.paths.docker_socket("m1")
    assert "create service shop_web" in shop.run("diff")
    assert dev.rows("service", "ls") == []
    assert "Stack shop is complete" in shop.run("deploy")
    dev.until("the port of w1", lambda: dev.answers("w1", 8080))
    by_covey, tasks = shop.stored(), {task.id for task in dev.running("shop_web")}
    deploy = ("stack", "deploy", "-c", "stack.yml", "shop")
    shown(api, *deploy, folder=shop.folder)
    assert "No changes" in shop.run("deploy")
    assert {task.id for task in dev.running("shop_web")} == tasks, "nothing restarts"
    assert shown(api, "stack", "ls", "--format", "{{.Name}} {{.Services}}") == ["shop 2"]

    # Removed at once, and deployed again while the last tasks still end.
    assert "Removing network shop_default" in dev.covey("stack", "rm", "--detach", "shop")
    dev.until_none("remains of tasks", dev.remains)
    shown(api, *deploy, folder=shop.folder)
    assert shop.stored() == by_covey
    shown(api, "stack", "rm", "shop")
    shop.run("deploy", "--quiet")
    assert shop.stored() == by_covey


def test_dockers_deploy_ends_an_allow_list_only_in_words(dev: DevCluster, tmp_path: Path) -> None:
    def deploy(labels: str) -> str:
        """Return the errors."""
        web = f"image: '{dev.tools}', command: idle, ports: ['8080:80'], stop_grace_period: 1s"
        text = f"{{version: '3.8', services: {{web: {{{web}, deploy: {{labels: {{{labels}}}}}}}}}}}"
        (tmp_path / "stack.yml").write_text(text)
        done = docker(
            dev.paths.docker_socket("m1"), "stack", "deploy", "-c", "stack.yml", "shop", folder=tmp_path
        )
        return done.stderr if done.returncode else ""

    def allow_list() -> list[str]:
        (service,) = json.loads(dev.covey("service", "ls", "--format", "json"))
        return list(service["spec"]["endpoint"]["allow_from"])

    assert not deploy("covey.allow-from: 192.0.2.0/24")
    assert "covey.allow-from=any" in deploy("")
    dev.covey("service", "update", "--detach", "--allow-from", "192.0.2.7", "shop_web")
    assert (deploy("covey.allow-from: 192.0.2.0/24"), allow_list()) == ("", ["192.0.2.7/32"])
    assert (deploy("covey.allow-from: any"), allow_list()) == ("", [])


def test_a_deploy_warns_of_what_is_news(shop: StackFolder) -> None:
    cache = "cache: {{image: '{tools}', command: idle, links: [db], volumes: ['data:/data'], stop_grace_period: 1s"
    shop.write(more=cache + ", x-standby: 5s}}")
    assert "cache.links: this has no effect" in shop.run("deploy", "--detach")
    assert "Warning" not in shop.run("deploy", "--detach")
    assert "cache.links: this has no effect" in shop.run("deploy", "--plan")
    shop.write(more=cache + "}}")
    assert "`x-standby: none`" in shop.run("deploy", "--detach", code=1)
    shop.write(more=cache + ", x-standby: none}}")
    assert "Warning" not in shop.run("deploy", "--detach")


@pytest.mark.campaign
def test_updates_prunes_and_failures(dev: DevCluster, shop: StackFolder) -> None:
    shop.write(more=MORE)
    shop.run("deploy")
    (shop.folder / "motd").write_text("good morning")
    shop.write(version=2)
    plan = shop.run("diff", "--prune")
    for line in (
        "remove service shop_old",
        "version: 1 → 2",
        f"image: {dev.web}:1 → {dev.web}:2",
        "Unchanged",
    ):
        assert line in plan
    assert "use --prune to remove them" in shop.run("diff")
    assert "Removed service shop_old" in shop.run("deploy", "--prune", "--rollback-on-failure")
    dev.until("version 2", lambda: "version=2" in dev.curl("m1", 8080))
    before = shop.stored()

    # Refused as a whole: web could be updated, but the new service has a port that is taken.
    dev.covey("service", "create", "-d", "--name", "blog", "--publish", "8081:80", f"{dev.web}:1")
    shop.write(more="new: {{image: '{web}:1', ports: ['8081:80']}}")
    refused = shop.run("deploy", code=1)
    assert "service shop_new: port 8081/tcp is taken by service blog" in refused
    assert "Nothing was changed" in refused
    dev.covey("service", "rm", "blog")
    assert shop.stored() == before

    # Accepted, but it does not run.
    shop.write(command="'false'", more="new: {{image: '{web}:1', ports: ['8081:80']}}")
    failed = shop.run("deploy", "--rollback-on-failure", code=1)
    assert "services of stack shop are not in their desired state:\n  shop_db: " in failed
    assert "shop_web: waits for shop_db" in failed
    assert "\n  shop_new: " not in failed, "it has not failed"
    assert "Removed service shop_new again" in failed
    assert shop.stored() == before
    assert "shop_db.1" in dev.covey("stack", "ps", "shop")
    dev.covey("stack", "rm", "shop")
    assert (dev.rows("service", "ls"), dev.rows("secret", "ls")) == ([], [])
    dev.until_none("remains of tasks", dev.remains)


@pytest.mark.campaign
def test_a_container_name_and_the_host_network(dev: DevCluster, shop: StackFolder) -> None:
    serving = "mkdir /www; echo I am here > /www/index.html; httpd -f -h /www -p 8000"
    common = f"image: '{dev.tools}', stop_signal: SIGKILL, deploy: {{update_config: {{monitor: 100ms}}}}"

    def deploy(more: str, *options: str) -> str:
        server = f"{{{common}, command: [sh, -c, '{serving}'], {more}}}"
        (shop.folder / "stack.yml").write_text(
            f"services: {{web: {server}, client: {{{common}, command: idle}}}}"
        )
        return shop.run("deploy", *options)

    def on_its_node() -> str:
        (task,) = dev.running("shop_web")
        return dev.curl(task.node, 8000)

    assert "--allow host-network" in deploy("network_mode: host")
    tasks = [task.id for task in dev.running("shop_web")]
    deploy("network_mode: host, container_name: front")
    fetch = ("exec", "shop_client", "sh", "-c", "timeout 5 wget -qO- http://front:8000/ || true")
    dev.until("an answer by the alias", lambda: "I am here" in dev.covey(*fetch))
    assert [task.id for task in dev.running("shop_web")] == tasks, "nothing restarts"
    assert not on_its_node()

    deploy("network_mode: host", "--allow", "host-network")
    dev.until("an answer at the node's address", lambda: on_its_node() == "I am here")
    assert "No changes" in deploy("network_mode: host")
    deploy("network_mode: host", "--revoke", "host-network")
    assert not on_its_node()
    dev.covey("stack", "rm", "shop")


TWINS = """
services:
  app: {{image: "{tools}", command: idle, networks: [default, proxy], stop_grace_period: 1s}}
  db: {{image: "{web}:{version}", networks: [default, proxy], stop_grace_period: 1s}}
networks:
  proxy: {{external: true}}
"""


def test_each_stack_reaches_its_own_service_on_a_shared_network(dev: DevCluster, tmp_path: Path) -> None:
    def deploy(stack: str, version: int) -> str:
        (file := tmp_path / "twin.yml").write_text(
            TWINS.format(tools=dev.tools, web=dev.web, version=version)
        )
        variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        done = warm_covey.run(["stack", "deploy", "-c", str(file), stack], variables, 120)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    def versions(service: str, name: str) -> set[str]:
        script = f"for n in $(seq 12); do wget -qO- http://{name}; done"
        return set(re.findall(r"version=(\d)", dev.covey("exec", service, "sh", "-c", script)))

    dev.covey("network", "create", "proxy")
    assert "also a name of" not in deploy("blog", 1)
    assert "the name db of stack shop is also a name of blog_db" in deploy("shop", 2)
    for each in ("blog_db", "shop_db"):
        dev.until_ready(each)
    assert versions("blog_app", "db") == versions("shop_app", "blog_db") == {"1"}
    assert versions("shop_app", "db") == {"2"}


def test_a_deploy_does_not_bring_back_a_revoked_secret(dev: DevCluster, shop: StackFolder) -> None:
    shop.run("deploy")
    (new := shop.folder / "new").write_text("changed")
    dev.covey("secret", "update", "--revoke", "shop_key", str(new))
    assert "secret shop_key stays at version 2" in shop.run("deploy")
    assert dev.covey("exec", "shop_db", "cat", "/run/secrets/key") == "changed"
