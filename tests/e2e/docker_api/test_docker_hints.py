"""Each command of the real `docker` works on a gateway or is refused with a way on; so does `covey inspect`."""

import io
import json
import re
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.hints import check_covey_commands
from tests.support.docker_api.docker_command import DOCKER_COMMANDS, docker, shown
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(400)]

ROUND = {
    "pull IMAGE": "",
    "create --name made IMAGE idle": "",
    "start made": "",
    "run --rm IMAGE true": "",
    "attach --no-stdin nosuch": "No such container",
    "exec made true": "",
    "ps": "",
    "container ls": "",
    "inspect made": "",
    "logs made": "",
    "top made": "",
    "stats --no-stream made": "",
    "port made": "",
    "cp made:/etc/hosts hosts": "",
    "export -o files.tar made": "",
    "diff made": "",
    "commit made committed": "",
    "pause made": "",
    "unpause made": "",
    "rename made other": "",
    "rename other made": "",
    "update --cpus 1 made": "",
    "checkpoint ls made": "experimental",
    "network create -d overlay front": "",
    "network connect front made": "",
    "network disconnect front made": "",
    "network inspect front": "",
    "network ls": "",
    "network rm front": "",
    "network prune -f": "",
    "restart made": "",
    "kill made": "",
    "stop made": "",
    "wait made": "",
    "rm made": "",
    "container prune -f": "",
    "volume create data": "",
    "volume inspect data": "",
    "volume ls": "",
    "volume update --availability pause data": "only update cluster volumes",
    "volume rm data": "",
    "volume prune -f": "",
    "build --cpu-shares 2 .": "cpushares is not supported",
    "build .": "",
    "builder prune -f": "",
    "search nginx": "does not search registries",
    "images": "",
    "image ls": "",
    "image inspect IMAGE": "",
    "history IMAGE": "",
    "import files.tar imported": "",
    "rmi committed imported": "",
    "rmi IMAGE": "",
    "image rm nosuch": "No such image",
    "image prune -f": "",
    "plugin install 127.0.0.1:1/nosuch": "does not support Docker plugins",
    "version": "",
    "info": "",
    "events --since 1s --until 0s": "",
    "system df": "",
    "system prune -f": "",
}
"""Command lines in an order in which they work, and what the error says of those that do not."""

ELSEWHERE = {
    *"node service stack swarm secret config login load save tag push".split(),  # have tests of their own
    *"logout context manifest trust".split(),  # send no request
    *"compose buildx".split(),  # programs of their own
    *"builder checkpoint container image network plugin system volume".split(),  # groups
}


def test_the_round_has_every_command() -> None:
    tried = {" ".join(line.split()[:length]) for line in ROUND for length in (1, 2)} | ELSEWHERE
    same = r"^(container|image|system|builder) (?!ls|prune|df|rm$|inspect$)|^container (?=rm|inspect)"
    assert not [each for each in DOCKER_COMMANDS if re.sub(same, "", each) not in tried]


def test_each_command_works_or_names_a_way(dev: DevCluster, tmp_path: Path) -> None:
    api = dev.paths.docker_socket("m1")
    (tmp_path / "Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\n")
    (tmp_path / "large").write_bytes(
        bytes(20_000_000)
    )  # the refusal comes while the client sends its context
    wrong = list[str]()
    for line, says in ROUND.items():
        done = docker(api, *line.replace("IMAGE", dev.tools).split(), folder=tmp_path)
        if bool(done.returncode) != bool(says) or says not in done.stderr:
            wrong.append(f"docker {line}: {done.stderr}")
        check_covey_commands(done.stderr)
    assert not wrong, "".join(wrong)
    assert "does not search" in docker(dev.paths.docker_socket("w1"), "search", "nginx").stderr


def test_a_stopped_task_is_not_started_with_a_sentence(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.create("web", "--constraint=node.role==manager", f"{dev.web}:1")
    (id,) = shown(api, "ps", "-q")
    assert "`covey service start web`" in docker(api, "unpause", id).stderr
    for change in (
        ("pause", id),
        ("rename", id, "x"),
        ("update", "--cpus=1", id),
        ("network", "connect", "bridge", id),
    ):
        assert re.search("`(covey|docker) service .* web`", docker(api, *change).stderr)
    shown(api, "stop", id)
    assert "`docker service update --force web`" in docker(api, "start", "-a", id).stderr


def test_networks_of_one_host(dev: DevCluster, tmp_path: Path) -> None:
    api = dev.paths.docker_socket("m1")
    flags = ("--internal", "--ipv6", "--subnet", "10.8.0.0/24", "--label", "team=a b")
    shown(api, "network", "create", *flags, "inner")
    form = "{{.Internal}} {{.EnableIPv6}} {{(index .IPAM.Config 0).Subnet}} {{.Labels.team}}"
    assert shown(api, "network", "inspect", "-f", form, "inner") == ["true true 10.8.0.0/24 a b"]

    stack = f"services: {{web: {{image: '{dev.web}:1', networks: [back]}}}}\nnetworks: {{back: {{driver: bridge}}}}"
    (tmp_path / "stack.yml").write_text(stack)
    shown(api, "stack", "deploy", "-c", "stack.yml", "app", folder=tmp_path)
    dev.until_ready("app_web")
    dev.covey("network", "create", "-d", "bridge", "outer")
    assert dev.covey("inspect", "-f", "{{.Driver}}", "outer").strip() == "overlay"


def test_the_hint_for_export_works(dev: DevCluster) -> None:
    dev.covey("run", "-d", "--name=made", dev.tools, "sh", "-c", "echo x > /new; exec idle")
    dev.until("the file", lambda: "/new" in dev.covey("diff", "made").split())
    assert "made" in dev.covey("container", "ls")
    covey = [sys.executable, "-m", "cli", "-H", f"unix://{dev.paths.socket('m1')}", "cp", "made:/", "-"]
    archive = subprocess.run(covey, capture_output=True, check=True, timeout=2 * TIMEOUT_S).stdout
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        assert "new" in [Path(name).name for name in files.getnames()]


def test_covey_inspects_anything(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.create("web", "--mount=source=data,target=/data", f"{dev.web}:1")
    (task,) = dev.running("web")
    shown(api, "secret", "create", "key", "-", stdin="x")
    shown(api, "config", "create", "site", "-", stdin="x")
    shown(api, "pull", f"{dev.web}:1")  # services pull by digest, so nodes have no tag of it
    shown(api, "run", "--name=once", dev.tools, "true")
    names = {
        "web": "service",
        "ingress": "network",
        "w1": "node",
        "key": "secret",
        "site": "config",
        "data": "volume",
        f"{dev.web}:1": "image",
    }
    own = [item for name, kind in names.items() for item in json.loads(dev.covey(kind, "inspect", name))]
    assert [sorted(each) for each in json.loads(dev.covey("inspect", *names))] == [
        sorted(each) for each in own
    ]
    assert [each["id"] for each in json.loads(dev.covey("inspect", "web.1", task.id[:12]))] == [task.id] * 2
    assert dev.covey("inspect", "-f", "{{.State.Status}}", "web.1", "once").split() == ["running", "exited"]
    dev.covey("volume", "create", task.id[:3])  # a name comes before the beginning of an id
    assert dev.covey("inspect", "-f", "{{.Driver}}", task.id[:3]).split()[0] == "local"
    assert "no task, service, network, node, secret, config, volume or image 'x y'" in dev.refused(
        "inspect", "x y"
    )
    assert "no volume web" in dev.refused("inspect", "--type=volume", "web")
