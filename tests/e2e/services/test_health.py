"""Health checks on a cluster: a task runs only once it is healthy, and is replaced when it is not."""

from pathlib import Path

import pytest

from covey.model.states import TaskState
from devcluster import namespaces
from devcluster.images import oci_layout, samples
from devcluster.nodes import kill_process
from devcluster.paths import REGISTRY
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.prober import inside

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

QUICK = ("--health-interval", "300ms", "--health-timeout", "2s", "--health-retries", "2")
START_PERIOD = ("--health-start-period", "120s", "--health-start-interval", "300ms")
CHECK = ("--health-cmd", "test -e /well || { echo not well; exit 3; }", *QUICK, *START_PERIOD)
HERE = ("--constraint", "node.hostname==w1", "--restart-delay", "0s")


def has_error(dev: DevCluster, why: str) -> bool:
    return any(why in task.error for task in dev.tasks("web"))


def process(dev: DevCluster, *, but: tuple[Process, ...] = ()) -> Process:
    """The one container on w1 that is not one of those."""
    (only,) = dev.until(
        "a container on w1",
        lambda: [each for each in traces.containers(dev.paths, "w1").values() if each not in but],
    )
    return only


def test_a_task_runs_once_it_is_healthy_and_is_replaced_once_it_is_not(dev: DevCluster) -> None:
    dev.covey("service", "create", "--detach", "--name", "web", *CHECK, *HERE, dev.tools)
    first = process(dev)
    why = "its health check has not passed yet: exit code 3: not well"
    dev.until("the failing check to be reported", lambda: why in dev.covey("service", "why", "web"))
    assert not has_error(dev, "not well"), "it is in its start period"
    assert dev.running("web") == []
    inside(first, "touch", "/well")
    dev.until("the healthy task to run", lambda: len(dev.running("web")) == 1)

    kill_process(dev.paths, "w1", "agent")
    inside(first, "touch", "/still")
    dev.until_agents_answer()
    assert first.lives
    inside(first, "rm", "/well")
    second = process(dev, but=(first,))
    dev.until("the unhealthy container's end", lambda: not first.lives)
    inside(second, "touch", "/well")
    dev.until("the second one to run", lambda: len(dev.running("web")) == 1)
    assert has_error(dev, "unhealthy: exit code 3: not well")


def test_a_kept_task_loses_only_new_connections_until_it_recovers(dev: DevCluster) -> None:
    dev.covey("network", "create", "net")
    keep = ("--unhealthy-action", "keep", "--health-cmd", "test ! -e /sick", *QUICK, "--hostname", "member")
    dev.create(
        "web", "--network", "net", *keep, *HERE, "--init", dev.tools, "nc", "-ll", "-p", "7", "-e", "cat"
    )
    server = process(dev)
    talks = "while sleep 0.2; do cat /say; done | nc web 7 > /heard"
    elsewhere = ("--constraint", "node.hostname==m1", "--stop-grace-period", "0s")
    dev.create("client", "--network", "net", *elsewhere, dev.tools, "sh", "-c", talks)
    (client,) = traces.containers(dev.paths, "m1").values()

    def connects(name: str) -> bool:
        return "hi" in inside(client, "sh", "-c", f"echo hi | nc -w 2 {name} 7; true")

    def echoes(word: str) -> None:
        inside(client, "sh", "-c", f"echo {word} > /say")
        dev.until(f"the open connection to echo {word}", lambda: word in inside(client, "cat", "/heard"))

    echoes("before")
    inside(server, "touch", "/sick")
    dev.until("new connections to end", lambda: not connects("web"))
    assert connects("member")
    echoes("meanwhile")
    assert "without traffic until its health check passes" in dev.covey("service", "why", "web")
    assert "0/1" in dev.covey("service", "ls")
    inside(server, "rm", "/sick")
    dev.until("new connections to work again", lambda: connects("web"))
    echoes("after")
    assert server.lives


@pytest.mark.campaign
def test_a_check_that_hangs_leaves_nothing_in_the_container(dev: DevCluster) -> None:
    hangs = "[ -e /well ] || { trap '' TERM HUP; setsid sleep 1000 & sleep 1000; }"
    options = ("--health-cmd", hangs, *QUICK, "--health-timeout", "500ms", "--health-retries", "99")
    dev.covey("service", "create", "--detach", "--name", "web", *options, *HERE, dev.tools)
    it = process(dev)
    dev.until("the timeout to be reported", lambda: has_error(dev, "took longer than 0.5 s"))
    inside(it, "touch", "/well")
    dev.until("the task to run", lambda: len(dev.running("web")) == 1)
    dev.until("what it began to be gone", lambda: "sleep 1000" not in inside(it, "ps"))


@pytest.mark.campaign
def test_a_running_check_ends_with_its_agent_and_the_next_agent_continues(dev: DevCluster) -> None:
    hangs_once = "if [ -e /hang ]; then rm /hang; (setsid sleep 1001 &); sleep 1000; fi; echo x >> /asked"
    options = ("--health-cmd", hangs_once, *QUICK, "--health-timeout", "1h", "--health-retries", "1")
    dev.covey("service", "create", "--detach", "--name", "web", *options, *HERE, dev.tools)
    it = process(dev)
    dev.until("the healthy task to run", lambda: len(dev.running("web")) == 1)
    (task,) = dev.running("web")
    inside(it, "touch", "/hang")
    dev.until("a check to hang", lambda: "sleep 1000" in inside(it, "ps"))
    asked = len(inside(it, "cat", "/asked").split())
    kill_process(dev.paths, "w1", "agent")
    dev.until("the hanging check to be gone", lambda: "sleep 100" not in inside(it, "ps"))
    dev.until("the next agent to run checks", lambda: len(inside(it, "cat", "/asked").split()) > asked + 1)
    assert it.lives
    assert [each.id for each in dev.tasks("web")] == [task.id]
    assert [each.id for each in dev.running("web")] == [task.id]


@pytest.fixture(scope="module")
def checked(session_cluster: DevCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    """An image with a HEALTHCHECK of its own, in the cluster's registry."""
    plain = samples.tools()
    health = {"Test": ["CMD", "test", "-e", "/well"], "Interval": 300_000_000, "Retries": 99}
    folder: Path = tmp_path_factory.mktemp("images")
    oci_layout.write(
        oci_layout.Image(plain.layers, {**plain.config, "Healthcheck": health}),
        folder / "demo-checked-1",
        "1",
    )
    enter = namespaces.command(session_cluster.paths.netns(REGISTRY), [])
    samples.push("demo/checked:1", folder, session_cluster.paths.registry, enter)
    return f"{session_cluster.paths.registry}/demo/checked:1"


@pytest.mark.usefixtures("quick_commands")
def test_the_images_own_check_counts_unless_it_is_left_out(dev: DevCluster, checked: str) -> None:
    dev.covey("service", "create", "--detach", "--name", "web", *SHORT_DELAYS, *HERE, checked)
    it = process(dev)
    dev.until("it to start", lambda: dev.tasks("web")[0].state is TaskState.STARTING)
    inside(it, "touch", "/well")
    dev.until("the healthy task to run", lambda: len(dev.running("web")) == 1)
    dev.covey("service", "update", "--no-healthcheck", "web")
    second = process(dev, but=(it,))
    dev.until("the second one to run", lambda: len(dev.running("web")) == 1)
    assert "No such file" in inside(second, "ls", "/well")


@pytest.mark.campaign
@pytest.mark.parametrize(
    "hostname", ["member-{}", "{}"], ids=["a name of its own", "the name of its service"]
)
def test_tasks_that_check_each_other_by_their_hostnames_become_healthy(
    dev: DevCluster, hostname: str
) -> None:
    dev.covey("network", "create", "net1")
    for name, node, other in (("one", "w1", "two"), ("two", "w2", "one")):
        check = f"wget -q -O /dev/null http://{hostname.format(other)}/"
        dev.covey(
            "service", "create", "--detach", "--name", name, "--hostname", hostname.format(name), "--network=net1",
            f"--constraint=node.hostname=={node}", "--health-cmd", check, *QUICK, *START_PERIOD, f"{dev.web}:1",
        )  # fmt: skip
    dev.until_ready("one")
    dev.until_ready("two")
    dev.until_audit_is_clean()
