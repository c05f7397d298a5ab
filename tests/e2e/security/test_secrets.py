"""Where a secret is on a cluster: in the memory of the containers that use it, and nowhere else."""

import secrets
import time
from functools import partial
from itertools import cycle
from random import Random

import pytest
from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.model.specs import (
    ContainerSpec,
    FileReference,
    ServiceMode,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import FileKind, ServiceModeKind
from devcluster import nodes
from devcluster.queries import TaskLine
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.leaks import places_with

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SCRIPT = "tr -d '\\n' </run/secrets/db | wc -c; grep -c password= /app.conf; exec idle"


def test_a_secret_is_only_in_the_memory_of_its_containers(dev: DevCluster) -> None:
    text = secrets.token_hex(32)
    template = b'user=app\npassword={{secret "db"}}\n'

    async def create(client: ClusterClient) -> None:
        await client.create_file(StoredFileSpec(name="db"), text.encode())
        await client.create_file(StoredFileSpec(FileKind.CONFIG, "app.conf", templated=True), template)
        container = ContainerSpec(
            image=dev.tools,
            command=("sh", "-c", SCRIPT),
            secrets=(FileReference("db", mode=0o400),),
            configs=(FileReference("app.conf"),),
        )
        mode = ServiceMode(ServiceModeKind.GLOBAL)
        await client.create_service(ServiceSpec("web", task=TaskSpec(container=container), mode=mode))

    async def remove(client: ClusterClient) -> None:
        for kind in FileKind:
            for file in await client.files(kind):
                await client.remove_file(file.id)

    dev.call(create)
    dev.until("a task on each node", lambda: len(dev.running("web")) == len(dev.config.nodes))
    lines = sorted([str(len(text)), "1"] * len(dev.config.nodes))
    dev.until("what they read", lambda: sorted(dev.covey("service", "logs", "--raw", "web").split()) == lines)
    tasks = dev.running("web")
    in_memory = {
        str(dev.paths.run(task.node) / "files" / task.id / number) for task in tasks for number in ("0", "1")
    }
    assert places_with(dev, text) == in_memory
    for node in dev.config.nodes:
        nodes.kill_process(dev.paths, node, "agent")
    assert places_with(dev, text) == in_memory
    dev.until_agents_answer()
    assert {task.id for task in dev.running("web")} == {task.id for task in tasks}
    assert places_with(dev, text) == in_memory

    dev.covey("service", "stop", "web")
    dev.until("the secret to go", lambda: not places_with(dev, text))
    dev.covey("service", "rm", "web")
    dev.until_none("remains of tasks", dev.remains)
    dev.call(remove)
    assert not places_with(dev, text)


@pytest.mark.campaign
def test_secrets_come_and_go_while_agents_and_managers_die(dev: DevCluster) -> None:
    """Every container has the version that its revision names, whoever was killed meanwhile."""
    rng = Random(1)
    sent = [f"value {number} of {secrets.token_hex(8)}" for number in range(6)]

    async def create(client: ClusterClient) -> None:
        await client.create_file(StoredFileSpec(name="key"), sent[0].encode())
        container = ContainerSpec(image=dev.tools, command=("idle",), secrets=(FileReference("key"),))
        spec = ServiceSpec("web", task=TaskSpec(container=container), mode=ServiceMode(replicas=4))
        await client.create_service(replace(spec, update=UpdateConfig(parallelism=2, monitor_ns=1)))

    async def renew(client: ClusterClient, text: str) -> None:
        file, _ = await client.get_file(FileKind.SECRET, "key")
        await client.update_file(file.id, file.meta.version, file.spec, text.encode())

    def is_renewed(text: str) -> bool:
        """It is retried: a manager that dies may have carried it out, or not."""
        dev.call(partial(renew, text=text))
        return True

    def read(task: TaskLine) -> str:
        root = dev.paths.run(task.node) / "files" / task.id
        return (root / "0").read_text() if (root / "0").exists() else ""

    dev.call(create)
    dev.until("the tasks", lambda: len(dev.running("web")) == 4)
    for text, victim in zip(sent[1:], cycle(("agent", "manager"))):
        node = "m1" if victim == "manager" else rng.choice(dev.config.nodes)
        dev.until("a new version", partial(is_renewed, text))
        time.sleep(rng.uniform(0, 2))
        dev.kill(node, victim)
    dev.until(
        "the newest version everywhere",
        lambda: [read(task) for task in dev.running("web")] == 4 * [sent[-1]],
        120,
    )
    dev.covey("service", "rm", "web")
    dev.until_none("remains of tasks", dev.remains)
    file, _ = dev.call(lambda client: client.get_file(FileKind.SECRET, "key"))
    dev.call(lambda client: client.remove_file(file.id))
    assert not places_with(dev, sent[-1])
