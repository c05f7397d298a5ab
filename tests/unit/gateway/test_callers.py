"""Who calls the gateway: tasks by their cgroup, users of the host by their uid."""

import os
import pwd
import socket
from pathlib import Path

import pytest

from covey.model.objects import Revision, Task
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.states import ServiceModeKind
from gateway.callers import GatewayCaller, cgroup_names, find_caller
from gateway.read_model import StateTables

TABLES = StateTables(
    revision={
        "r1": Revision(id="r1", spec=ServiceSpec(name="traefik")),
        "r2": Revision(
            id="r2", spec=ServiceSpec(name="agent", mode=ServiceMode(kind=ServiceModeKind.GLOBAL))
        ),
    },
    task={
        "t1": Task(id="t1", revision_id="r1", slot=1),
        "t2": Task(id="t2", revision_id="r2", node_id="n1"),
        "t3": Task(id="t3", revision_id="gone"),
    },
)


@pytest.mark.parametrize(
    ("cgroup", "user"),
    [
        ("0::/covey/t1\n", "traefik.1"),
        ("0::/covey/t1/covey-exec-7-1\n", "traefik.1"),
        ("4:memory:/covey/t2\n0::/\n", "agent.n1"),
        ("0::/covey.slice/covey-t1.scope\n", "traefik.1"),
        ("0::/covey/t3\n", "alice,uid=1000"),
        ("0::/user.slice/user-1000.slice/session-1.scope\n", "alice,uid=1000"),
        ("", "alice,uid=1000"),
    ],
)
def test_a_caller_is_named_for_its_task_or_else_its_user(cgroup: str, user: str) -> None:
    assert GatewayCaller("alice,uid=1000", cgroup_names(cgroup)).user(TABLES) == user


class Connection:
    """A transport as far as `find_caller` uses it."""

    def __init__(self, end: socket.socket) -> None:
        self._end = end

    def get_extra_info(self, name: str) -> object:
        return self._end if name == "socket" else None


def test_the_kernel_tells_the_user_and_its_cgroups(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pwd, "getpwuid", lambda uid: pwd.struct_passwd(("me", "x", uid, 0, "", "/", "")))
    uid = os.getuid()
    ours, theirs = socket.socketpair(socket.AF_UNIX)
    with ours, theirs:
        caller = find_caller(Connection(ours))  # type: ignore[arg-type]
    assert caller.name == (f"me,uid={uid}" if uid else "")
    assert caller.cgroups == cgroup_names(Path("/proc/self/cgroup").read_text())
    assert find_caller(None) == GatewayCaller()


def test_a_cgroup_with_an_id_that_the_tables_lack_may_be_a_new_task() -> None:
    id = "t" * 25
    caller = GatewayCaller("", cgroup_names(f"0::/covey.slice/covey-{id}.scope\n"))
    assert caller.is_unknown_task(TABLES)
    assert not caller.is_unknown_task(StateTables(task={id: Task(id=id)}))
    assert not GatewayCaller("", cgroup_names("0::/user.slice/session-1.scope\n")).is_unknown_task(TABLES)
