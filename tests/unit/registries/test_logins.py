"""The cluster's logins at registries: who may have one, and that nobody sees a password."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound, PermissionDenied, ResourceExhausted
from covey.model.images.registries import registry_name
from covey.model.objects import Cluster, RegistryLogin, Revision, Task, TaskStatus
from covey.model.specs import ContainerSpec, RegistryAuth, ServiceSpec, TaskSpec
from covey.model.states import TaskState
from manager.api.registries.logins import check_credentials, find_login, log_in, log_out, login_for_task
from manager.control.visible import visible
from manager.store.draft import Draft
from manager.store.tables import Tables

ANN, BOB = RegistryAuth("ann", "pa55word"), RegistryAuth("bob", "hunter2")


def state(*logins: RegistryLogin) -> Tables:
    tables, draft = Tables(), Draft(Tables())
    container = ContainerSpec(image="r.example:5000/team/web:1")
    draft.put(Cluster(id="c1", registry_logins=logins))
    draft.put(
        Revision(id="r1", service_id="s1", spec=ServiceSpec(name="web", task=TaskSpec(container=container)))
    )
    draft.put(Task(id="t1", service_id="s1", revision_id="r1", node_id="n1"))
    tables.commit(draft.transaction())
    return tables


def cluster_after(*logins: RegistryLogin) -> Tables:
    tables = state()
    for login in logins:
        draft = Draft(tables)
        log_in(draft, login)
        tables.commit(draft.transaction())
    return tables


def test_a_second_login_replaces_the_first_and_a_logout_forgets_it() -> None:
    tables = cluster_after(RegistryLogin("r.example:5000", ANN), RegistryLogin("docker.io", ANN))
    assert find_login(tables, "docker.io") == ANN
    tables = cluster_after(RegistryLogin("r.example:5000", ANN), RegistryLogin("r.example:5000", BOB))
    assert find_login(tables, "r.example:5000") == BOB
    assert find_login(tables, "r.example") is None
    draft = Draft(tables)
    log_out(draft, "r.example:5000")
    tables.commit(draft.transaction())
    assert find_login(tables, "r.example:5000") is None
    with pytest.raises(NotFound, match="not logged in to"):
        log_out(Draft(tables), "r.example")


def test_there_is_a_maximum() -> None:
    tables = state(*(RegistryLogin(f"r{number}", ANN) for number in range(100)))
    log_in(Draft(tables), RegistryLogin("r7", BOB))
    with pytest.raises(ResourceExhausted, match="covey logout"):
        log_in(Draft(tables), RegistryLogin("another", ANN))


def test_only_the_node_with_a_task_gets_the_login_for_its_image() -> None:
    tables = cluster_after(RegistryLogin("r.example:5000", ANN))
    assert login_for_task(tables, "n1", "t1") == ANN
    assert login_for_task(cluster_after(RegistryLogin("docker.io", ANN)), "n1", "t1") is None
    for node, task in (("n2", "t1"), ("n1", "t2")):
        with pytest.raises(PermissionDenied, match=f"node {node} runs no task {task}"):
            login_for_task(tables, node, task)
    task = tables.get(Task, "t1")
    assert task is not None
    draft = Draft(tables)
    draft.put(replace(task, status=TaskStatus(state=TaskState.FAILED)))
    tables.commit(draft.transaction())
    with pytest.raises(PermissionDenied):
        login_for_task(tables, "n1", "t1")


def test_readers_of_the_cluster_see_the_user_and_no_password() -> None:
    login = RegistryLogin("r.example", ANN, 1, "root on m1")
    shown = visible(Cluster(id="c1", registry_logins=(login,))).cluster.registry_logins[0]
    assert (shown.registry, shown.auth.username, shown.auth.password) == ("r.example", "ann", "")
    assert ANN.password not in repr(login)


@pytest.mark.parametrize(
    "auth", [RegistryAuth("", "x"), RegistryAuth("ann", ""), RegistryAuth("ann", "x" * 20_000)]
)
def test_credentials_that_cannot_be_right_are_refused(auth: RegistryAuth) -> None:
    with pytest.raises(InvalidArgument, match=r"registry r.example: the (user name|password)"):
        check_credentials("r.example", auth)


@pytest.mark.parametrize(
    ("typed", "name"),
    [
        ("docker.io", "docker.io"),
        ("https://index.docker.io/v1/", "docker.io"),
        ("https://r.example.com:5000/", "r.example.com:5000"),
        ("[::1]:5000", "[::1]:5000"),
    ],
)
def test_registries_are_named_as_people_type_them(typed: str, name: str) -> None:
    assert registry_name(typed) == name


@pytest.mark.parametrize("typed", ["", "r.example/team", "a b", "-x", "r:port"])
def test_what_is_no_registry_is_refused(typed: str) -> None:
    with pytest.raises(InvalidArgument, match="is not HOST or HOST:PORT"):
        registry_name(typed)
