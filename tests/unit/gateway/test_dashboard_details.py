"""What the dashboard's pages say of revisions, tasks, runs and variables, and how they sort and link."""

import dataclasses
from collections.abc import AsyncGenerator
from typing import Any

import pytest
from msgspec.structs import replace

from covey.client.cluster import ClusterClient
from covey.errors import InvalidArgument
from covey.model import objects as o
from covey.model import specs
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import FileKind, MountKind, NodeState, ReleaseOutcome, RunState
from covey.v1 import cluster_images_pb2 as pb
from gateway.dashboard.page import stack_url
from gateway.dashboard.pages import (
    cluster_map,
    images,
    logs,
    nodes,
    overview,
    schedules,
    service,
    services,
    stored_files,
)
from gateway.dashboard.pages.problems import useful_advice
from gateway.read_model import StateTables
from tests.support.monitoring.dashboard_pages import (
    JOB,
    NOW,
    SECOND,
    WEB,
    S,
    html,
    html_of,
    tables_with,
    task,
    visit_of,
)

OF_WEB = {"name": "web"}


def with_revisions(*generations: int) -> StateTables:
    """Each revision has one running task, and the last is current."""
    numbers = range(1, len(generations) + 1)
    spec = replace(WEB, mode=specs.ServiceMode(replicas=len(numbers)))
    tasks = [task(S.RUNNING, slot=n, revision_id=f"r{n}") for n in numbers]
    tables = tables_with(tasks, spec, revision_id=f"r{len(numbers)}")
    tables.revision = {
        f"r{n}": o.Revision(f"r{n}", o.Meta(n, NOW - 480 * SECOND), "s", n, generation, spec)
        for n, generation in zip(numbers, generations, strict=True)
    }
    return tables


def test_tasks_that_run_the_same_count_as_one_revision() -> None:
    page = html(service.service, with_revisions(1, 1, 1), OF_WEB)
    assert ("3 of 3 up to date" in page, page.count(">r3<"), ">r1<" in page) == (True, 4, False)
    assert html(cluster_map.cluster_map, with_revisions(1, 1, 1)).count('class="chip ok c3"') == 3
    rollout = html(service.service, with_revisions(1, 1, 2), OF_WEB)
    assert all(each in rollout for each in ("1 of 3 up to date", "Revision 2</span> · 2 running"))


def test_the_button_names_the_target_of_a_rollback() -> None:
    page = html(service.service, with_revisions(1, 2, 2), OF_WEB)
    assert "Roll back to revision 1<" in page
    assert '<time title="1970-01-01 00:08:40 UTC">8 minutes ago</time>' in page


def test_a_stopped_service_can_be_started_and_another_stopped() -> None:
    for stopped in (False, True):
        page = html(service.service, tables_with([], stopped=stopped), OF_WEB)
        assert ('id="start"' in page, 'id="stop"' in page) == (stopped, not stopped)


def test_values_of_variables_are_hidden_until_a_click() -> None:
    tables = with_revisions(1, 2)
    for id, value in (("r1", "first-pass"), ("r2", "second-pass")):
        spec = replace(WEB, task=specs.TaskSpec(specs.ContainerSpec("a", env=(f"PASSWORD={value}",))))
        tables.revision[id] = replace(tables.revision[id], spec=spec)
    for handler in (service.service, service.service_history):
        outside, *within = html(handler, tables, OF_WEB).split('<details class="masked"')
        hidden, _, after = within[0].partition("</details>")
        assert "second-pass" in hidden
        assert "-pass" not in outside + after
    assert "-pass" not in html(overview.overview, tables)


def test_changed_commands_are_hidden_until_a_click() -> None:
    tables = with_revisions(1, 2)
    for id, value in (("r1", "first-pass"), ("r2", "second-pass")):
        spec = replace(WEB, task=specs.TaskSpec(specs.ContainerSpec("a", args=("--password", value))))
        tables.revision[id] = replace(tables.revision[id], spec=spec)
    outside, within = html(service.service_history, tables, OF_WEB).split('<details class="masked"')
    hidden, _, after = within.partition("</details>")
    assert "second-pass" in hidden
    assert "-pass" not in outside + after
    assert "second-pass" not in html(overview.overview, tables)


def test_nothing_leads_to_the_log_of_a_rejected_task() -> None:
    tables = tables_with([task(S.REJECTED, err="no such device")])
    for handler in (
        overview.overview,
        services.services,
        service.service,
        cluster_map.cluster_map,
        nodes.node,
    ):
        assert "t0/logs" not in html(handler, tables, {**OF_WEB, "id": "n"}), handler
    own = html(logs.logs, tables, {"task": "t0"})
    assert ("never ran" in own, "logs.js" in own) == (True, False)
    assert "was rejected: no such device" in html(logs.logs, tables, OF_WEB)


def test_a_task_in_back_off_waits_to_restart() -> None:
    tables = tables_with([task(S.READY, desired_state=S.READY, quick_ends=2)])
    for handler in (service.service, nodes.node):
        assert "Waiting to restart" in html(handler, tables, {**OF_WEB, "id": "n"})


def test_advice_is_left_out_if_it_was_said_or_has_a_button() -> None:
    advice = [
        "allow: allow it",
        "`covey service logs web` shows it",
        "`covey service logs db` too",
        "label it",
    ]
    assert useful_advice(advice, "web", "1 waits: no node; allow it") == advice[2:]


def test_both_tables_of_runs_have_their_errors() -> None:
    runs = (o.JobRun(1, state=RunState.FAILED, error="took too long"), o.JobRun(2, state=RunState.FAILED))
    spec = replace(JOB, schedule=specs.Schedule("@daily"))
    tables = tables_with(
        [task(S.FAILED, run=2, err="exit code 3")], spec, schedule=o.ScheduleState(runs=runs)
    )
    for handler in (schedules.schedules, service.service):
        _, newest, oldest = html(handler, tables, OF_WEB).split('id="run-web-')
        assert all(each in newest for each in ("exit code 3", "logs?run=2"))
        assert ("took too long" in oldest, "logs?run=1" in oldest) == (True, False)


def test_a_service_shows_its_limits_secrets_and_backups() -> None:
    container = specs.ContainerSpec("a", secrets=(specs.FileReference("f", "key", 2, env="API_KEY"),))
    spec = replace(
        WEB,
        task=specs.TaskSpec(container),
        endpoint=specs.EndpointSpec(allow_from=("10.1.0.0/16",), route_login="staff"),
        backup=specs.BackupPolicy("@daily"),
    )
    tables = tables_with([], spec)
    section = html(service.service, tables, OF_WEB).partition('id="access"')[2].partition("</section>")[0]
    for text in ("10.1.0.0/16", ">staff<", "the variable", "API_KEY", "@daily", "No destination"):
        assert text in section
    series = o.BackupSeries(source=o.BackupSource("web", "1", "rows"), error="the disk is full")
    visit = dataclasses.replace(visit_of(tables, OF_WEB), memory={"series": (NOW, [series])})
    page = html_of(service.service, visit)
    assert all(each in page for each in ("volume rows of web.1: not saved yet", "the disk is full"))
    for id, name in (("f", "key"), ("g", "staff"), ("h", "unused")):
        tables.file[id] = o.StoredFile(id, spec=specs.StoredFileSpec(FileKind.SECRET, name))
    assert html(stored_files.stored_files, tables).count('href="services/web"') == 2


def test_a_service_with_a_volume_shows_the_default_schedule() -> None:
    def page(*mounts: specs.Mount) -> str:
        tables = tables_with([], replace(WEB, task=specs.TaskSpec(specs.ContainerSpec("a", mounts=mounts))))
        settings = specs.ClusterSpec(volume_backup=specs.BackupPolicy("@weekly"))
        tables.cluster.clear()
        tables.cluster["c"] = o.Cluster(
            "c", spec=settings, feature_level=9, backups=o.BackupSettings("s", "s3:there")
        )
        return html(service.service, tables, OF_WEB)

    assert ("@weekly" in page(specs.Mount(MountKind.VOLUME, "rows", "/db")), "@weekly" in page()) == (
        True,
        False,
    )


def test_the_map_offers_running_services_first_and_the_others_on_request() -> None:
    tables = tables_with([task(S.RUNNING)])
    for id in (f"job{n}" for n in range(15)):
        tables.service[id] = o.Service(id, name=id, revision_id=id)
        tables.revision[id] = o.Revision(id, service_id=id, spec=replace(JOB, name=id))
        tables.change("task", id, replace(task(S.COMPLETE), id=id, service_id=id, revision_id=id))
    assert all(each in html(cluster_map.cluster_map, tables) for each in ('id="f-s"', "and 4 more"))
    assert html(cluster_map.cluster_map, tables, services="all").count('id="f-') == 16


def test_the_page_of_a_stack_lists_its_releases_as_text() -> None:
    class Manager:
        async def stack_history(self, name: str) -> list[o.Release]:
            web = o.ReleasedService("web", image="<b>:2", image_digest="sha256:" + "c" * 64, changed=True)
            return [
                o.Release(
                    stack=name,
                    number=7,
                    author="<i>",
                    services=(web,),
                    reason="`<u>`",
                    outcome=ReleaseOutcome.FAILED,
                )
            ]

    tables = tables_with([], replace(WEB, labels={NAMESPACE_LABEL: "shop"}))
    visit = visit_of(tables, {"name": "shop"})
    assert "The releases cannot be read" in html_of(services.stack, visit)
    page = html_of(services.stack, dataclasses.replace(visit, client=Manager))
    assert all(each in page for each in (">Failed<", "c" * 12, "&lt;b&gt;", "&lt;i&gt;", "&lt;u&gt;"))


@pytest.mark.parametrize("name", ["team/a {b}", "..", "."])
def test_a_stack_with_any_name_has_a_page(name: str) -> None:
    tables = tables_with([], replace(WEB, labels={NAMESPACE_LABEL: name}))
    assert stack_url(name).startswith("stacks?name=")
    assert f'href="{stack_url(name)}"' in html(services.stacks, tables)
    assert "Made by" in html_of(services.stacks, visit_of(tables, name=name))


def test_lists_are_sorted_before_they_are_paged() -> None:
    ready = o.NodeStatus(NodeState.READY)
    tables = StateTables(node={f"w{n}": o.Node(f"w{n}", status=ready) for n in range(1, 151)})
    page = html(nodes.nodes, tables, sort="-name")
    assert page.index('id="n-w150"') < page.index('id="n-w51"')
    assert 'aria-sort="descending"><a href="./?sort=name">' in page
    with pytest.raises(InvalidArgument, match="'colour' is not a column"):
        html(nodes.nodes, tables, sort="colour")
    for sort, expected in (("x", [0, 2, None]), ("-x", [2, 0, None])):
        visit = dataclasses.replace(visit_of(tables), query={"sort": sort})
        assert visit.ordered([None, 2, 0], x=lambda row: row) == expected


class ImagesChannel:
    """A manager that keeps one image."""

    async def stream(self, *_: Any) -> AsyncGenerator[pb.ListClusterImagesResponse, None]:
        listed = pb.ListedImage(
            holders=[pb.ImageHolder(node_id="n", name="w1")], services=["web"], problem="lost"
        )
        listed.image.names.extend(["app:1", "app:latest"])
        listed.image.layers.add(size_bytes=5_000_000)
        yield pb.ListClusterImagesResponse(image=listed)


def test_an_image_is_shown_with_its_copies_and_services() -> None:
    channel: Any = ImagesChannel()
    visit = dataclasses.replace(visit_of(StateTables(), sort="-size"), client=lambda: ClusterClient(channel))
    page = html_of(images.images, visit)
    assert all(
        each in page for each in ("app:1", "app:latest", 'bad">w1<', ">lost<", ">5MB<", "services/web")
    )
