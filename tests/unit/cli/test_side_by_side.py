"""A recovery restores and awaits independent services side by side, and the others in the order of its plan."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from cli.app import run
from cli.recovery.step_order import steps_before
from cli.recovery.steps import carry_out
from cli.wait_for import WaitTarget, failures_among
from covey.client.cluster import connect
from covey.client.host import Host
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.errors import FailedPrecondition
from covey.model.specs import ContainerSpec, Dependency, Mount, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.v1 import backups_pb2 as pb
from covey.wire.method import BoundMethod, Caller
from covey.wire.services import BackupsService, all_methods
from tests.support.commands.cli_command import covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.waiting import TIMEOUT_S


def spec(name: str, *needs: str, volume: str = "", main: str = "") -> ServiceSpec:
    container = ContainerSpec(mounts=(Mount(MountKind.VOLUME, volume or f"{name}-data", "/data"),))
    task = TaskSpec(container=container, network_of=main)
    return ServiceSpec(name=name, task=task, depends_on=tuple(map(Dependency, needs)))


def step(name: str, place: str = "1", stop: tuple[str, ...] = ()) -> RecoveryStep:
    return RecoveryStep(name, place, (name,), node_name="w1", stop=stop)


@pytest.mark.parametrize(
    ("specs", "second", "waits"),
    [
        ([spec("a"), spec("b")], step("b"), False),
        ([spec("a", "c"), spec("b", "c")], step("b"), False),
        ([spec("a", volume="{{.Service.Name}}"), spec("b", volume="{{.Service.Name}}")], step("b"), False),
        ([spec("a"), spec("b", "a")], step("b"), True),
        ([spec("a"), spec("b", "c"), spec("c", "a", "b")], step("b"), True),
        ([spec("a"), spec("b", main="a")], step("b"), True),
        ([spec("a", volume="v"), spec("b", volume="v")], step("b"), True),
        ([spec("a", "c"), spec("b")], step("b", stop=("c",)), True),
        ([], step("a", "2"), True),
    ],
)
def test_only_related_steps_keep_their_order(
    specs: Sequence[ServiceSpec], second: RecoveryStep, waits: bool
) -> None:
    assert steps_before([step("a"), second], specs) == [[], [0] if waits else []]


def test_a_small_service_does_not_wait_for_a_large_one_and_goes_on_after_a_failure(tmp_path: Path) -> None:
    events, web_is_back = list[str](), asyncio.Event()

    async def restore(request: pb.RestoreBackupsRequest, _caller: Caller) -> AsyncIterator[pb.BackupProgress]:
        (name,) = request.names
        events.append(f"begin {name}")
        async with asyncio.timeout(TIMEOUT_S):
            await (web_is_back.wait() if name == "files" else asyncio.sleep(0.2))
        events.append(f"end {name}")
        if name == "db":
            raise FailedPrecondition("it is damaged")
        web_is_back.set()
        yield pb.BackupProgress(result=name)

    # A service is served whole, but only the restore is called.
    calls = [BoundMethod(each, restore) for each in all_methods() if each.service == BackupsService.name]
    with FakeCluster(tmp_path, calls) as cluster:
        for words in (["files"], ["db"], ["web", "--depends-on", "db"]):
            covey(cluster, "service", "create", "-d", "--name", *words, "app:1")
        plan = RecoveryPlan("lost", steps=(step("files"), step("db"), step("web")))
        assert run(lambda: carry_out(Host.parse(cluster.host), plan)) == ["db.1"]
    assert events[2:] == ["end db", "begin web", "end web", "end files"]


def test_all_services_are_awaited_although_one_never_runs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with FakeCluster(tmp_path) as cluster:
        covey(
            cluster, "service", "create", "-d", "--name", "stuck", "--constraint", "node.labels.a==b", "app:1"
        )
        covey(cluster, "service", "create", "-d", "--name", "web", "app:1")
        host, ended = Host.parse(cluster.host), list[WaitTarget]()

        async def wait() -> dict[str, str]:
            async with connect(host) as client:
                stuck, web = [(await client.get_service(each)).service.id for each in ("stuck", "web")]

                async def remove_once_web_runs() -> None:
                    await web_runs.wait()
                    await client.remove_service(stuck)

                def note(target: WaitTarget) -> None:
                    ended.append(target)
                    web_runs.set()

                web_runs, removal = asyncio.Event(), asyncio.create_task(remove_once_web_runs())
                targets = [WaitTarget(stuck, "stuck", timeout_s=TIMEOUT_S), WaitTarget(web, "web")]
                failures = await failures_among(host, targets, note)
                await removal
                return failures

        assert list(run(wait)) == ["stuck"]
    assert [each.name for each in ended] == ["web", "stuck"]
    assert "Service web converged" in capsys.readouterr().out
