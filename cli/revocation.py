"""Finds the tasks and the proxies that go on with the data of a secret or config after `--revoke` has deleted it."""

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from covey.client.all_nodes import ask_nodes
from covey.client.cluster import ClusterClient
from covey.client.views import ServiceDetail
from covey.errors import FailedPrecondition, NotFound
from covey.model.names import listed, node_name, task_name
from covey.model.objects import Task
from covey.model.specs import files_of
from covey.model.states import NodeState, TaskState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.route_traffic_pb2 import ReadRouteTraffic

CONFIRM_LOGINS_S = 15.0  # for each node


class Holder(NamedTuple):
    """A task that may have got revoked data, and its name."""

    task: Task
    name: str


async def find_holders(cluster: ClusterClient, file_id: str, newest: int) -> list[Holder]:
    """List the tasks with an older version. Call it right after the revocation: later tasks get the newest data."""
    tasks = list(filter(_may_have_data, await cluster.tasks()))
    specs = {each.revision.id: each.revision.spec for each in await cluster.services()}
    for service_id in {task.service_id for task in tasks if task.revision_id not in specs}:
        specs |= {each.id: each.spec for each in await cluster.revisions(service_id)}
    return [
        Holder(task, task_name(spec, task) if spec.one_off is None else spec.name)
        for task in tasks
        if (spec := specs.get(task.revision_id)) is not None
        and any(each.file == file_id and each.version != newest for each in files_of(spec))
    ]


async def check_gone(
    cluster: ClusterClient, file_name: str, holders: Sequence[Holder], *, is_login: bool
) -> None:
    """Raise `FailedPrecondition` with the holders that have not ended, and the nodes that may take old passwords."""
    running, left = {task.id for task in await cluster.tasks() if _may_have_data(task)}, list[str]()
    if names := sorted(each.name for each in holders if each.task.id in running):
        left.append(
            f"these tasks still run with it: {', '.join(names)}; `covey service why SERVICE` "
            "shows why, `covey service stop SERVICE` and `covey stop NAME` stop them"
        )
    if is_login and (nodes := await old_passwords_text(cluster)):
        left.append(f"{nodes}; to check again: covey secret update --revoke {file_name}")
    if left:
        raise FailedPrecondition(f"the old data of {file_name} is deleted, but " + "\nAlso, ".join(left))


async def was_login(cluster: ClusterClient, name: str, details: Sequence[ServiceDetail]) -> bool:
    """Tell whether any stored revision has a secret as its login. A node that is cut off may still go by that one."""
    for detail in details:
        is_first = detail.revision.number == 1
        with suppress(NotFound):  # it has just been removed
            for each in [detail.revision] if is_first else await cluster.revisions(detail.service.id):
                if each.spec.endpoint.route_login.casefold() == name.casefold():
                    return True
    return False


async def old_passwords_text(cluster: ClusterClient) -> str:
    """Name the nodes that do not confirm that their proxies have dropped all old passwords; empty if all do.

    The question reaches an agent in its session, so after the new passwords. A node that is denied routes is asked as
    well, because it may not have heard of that.
    """
    nodes = [each for each in await cluster.nodes() if each.description.networking.serves_routes]
    found = [f"{node_name(each)} (not ready)" for each in nodes if each.status.state is not NodeState.READY]
    ready = (each for each in nodes if each.status.state is NodeState.READY)
    request = NodeCallRequest(read_route_traffic=ReadRouteTraffic(confirm_logins=True))
    answers = await ask_nodes(cluster.channel, ready, request, most_s=CONFIRM_LOGINS_S)
    found += [f"{each.name} ({each.error})" for each in answers if each.error]
    if not found:
        return ""
    return (
        f"these nodes may still accept the old passwords: {listed(sorted(found), 20)}; until "
        "they work again, shut them down or block clients from reaching them"
    )


def _may_have_data(task: Task) -> bool:
    return TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING
