"""The check reports the changes of mounts that give a path with data other files."""

import pytest
from msgspec.structs import replace

from covey.model.project_data import kept_volume_name
from covey.model.risks import RiskKind
from covey.model.specs import Mount, ServiceMode
from covey.model.states import MountKind, ServiceModeKind, TaskState
from covey.model.volumes import ANONYMOUS_LABEL
from tests.support.planners.data_changes import (
    OFF_HOME,
    OTHER,
    folder,
    inspecting,
    kinds,
    mounting,
    never_writing,
    nfs,
    on,
    risks,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.scenario import spec_with

BOUND = {"type": "none", "o": "bind", "device": "/srv/data"}
TMPFS = Mount(MountKind.TMPFS, "", "/data")
GLOBAL = ServiceMode(ServiceModeKind.GLOBAL)
ANONYMOUS = {ANONYMOUS_LABEL: "", "covey.stack.made-by": "compose"}


def next_image(spec):
    return spec_with(spec, ["image=next"])


def created_again(before, after):
    cluster = started(before)
    cluster.remove("svc-db")
    cluster.wait(20)
    return cluster, kinds(cluster, lambda: cluster.create(after, "x" * 25))


CHANGES = [
    ([volume()], [volume("renamed")], 1),
    ([volume()], [], 1),
    ([volume()], [volume("")], 1),
    ([volume()], [TMPFS], 1),
    ([volume()], [volume("data-{{.Task.ID}}")], 1),
    ([volume()], [volume("data-{{.Task.Slot}}")], 1),
    ([volume()], [volume(target="/srv")], 1),
    ([volume(target="/pg/data")], [volume(target="/pg")], 1),
    ([volume()], [volume(subpath="part")], 1),
    ([volume()], [volume(), volume("new", "/data/uploads")], 1),
    ([volume()], [folder()], 1),
    ([volume()], [nfs("remote")], 1),
    ([volume(), volume("b", "/b")], [volume("b"), volume(target="/b")], 2),
    ([folder()], [folder("/home/other/data")], 1),
    ([folder()], [volume()], 1),
    ([volume()], [volume()], 0),
    ([volume("data-1")], [volume("data-{{.Task.Slot}}")], 0),
    ([volume("d-{{.Node.ID}}")], [volume("d-{{.Node.ID}}")], 0),
    ([volume()], [volume(target="/data/")], 0),
    ([volume()], [volume(read_only=True)], 0),
    ([volume(), volume("up", "/data/up")], [volume(), volume("up", "/data/up")], 0),
    ([volume()], [volume(), volume("logs", "/logs"), folder("/etc/app.ini", "/data/app.ini")], 0),
    ([volume(subpath="part", target="/data/part")], [volume()], 0),
    ([volume(volume_options=BOUND)], [volume(volume_options=BOUND)], 0),
    ([folder()], [folder("/srv/./data/")], 0),
    ([folder()], [folder("/srv", "/")], 0),
    ([folder()], [volume("alias", volume_options=BOUND)], 0),
    ([nfs()], [nfs("renamed")], 0),
    ([folder(read_only=True)], [folder("/other", read_only=True)], 0),
    ([folder("/var/run/docker.sock")], [], 0),
    ([folder("/srv/logs", "/var/log/nginx")], [], 0),
    ([volume("")], [volume()], 0),
    ([TMPFS], [volume()], 0),
]


@pytest.mark.parametrize(("before", "after", "count"), [*CHANGES, ([nfs()], [nfs(export=":/other")], 1)])
def test_changes_of_mounts(before, after, count) -> None:
    cluster = started(service("", *before))
    assert updated(cluster, mounting(*after)) == [OTHER] * count
    assert updated(cluster, next_image) == []


@pytest.mark.parametrize(("before", "after", "count"), CHANGES)
def test_a_service_that_is_created_again_is_compared_with_what_it_had(before, after, count) -> None:
    cluster, found = created_again(service("", *before), again := mounting(*after)(service()))
    assert found == [OTHER] * count
    cluster.remove("x" * 25)
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(again, "third")) == []


@pytest.mark.parametrize("replicas", [1, 3, 4])
def test_members_may_return_in_another_number(replicas: int) -> None:
    mount = volume("d-{{.Task.Slot}}")
    assert created_again(service("replicas=3", mount), service(f"replicas={replicas}", mount))[1] == []


@pytest.mark.parametrize("mount", [volume(), folder("/home/a/conf")])
def test_what_was_never_written_is_no_data(mount) -> None:
    cluster = started(service("", mount), never_writing())
    assert updated(cluster, mounting(folder("/home/b/conf"))) == []


def test_a_bind_mount_of_a_file_is_no_data() -> None:
    cluster = started(service("", folder("/home/a/Caddyfile")), inspecting(file_targets=("/data",)))
    assert updated(cluster, mounting(folder("/home/b/Caddyfile"))) == []


@pytest.mark.parametrize(
    ("spec", "found", "expected"),
    [
        (service("", folder(), sharing="separate"), {}, []),
        (
            service("image=postgres", folder(), sharing="separate"),
            {"unreadable_targets": ("/data",)},
            [OTHER],
        ),
        (service("", folder()), {"shared_targets": ("/data",)}, [OTHER]),
        (service("", folder(), mode=GLOBAL), {}, [OTHER]),
        (service(mode=GLOBAL), {}, [OTHER]),
        (service("replicas=3", sharing="separate"), {}, [OTHER]),
    ],
)
def test_data_that_holds_no_task_counts_unless_it_is_declared_disposable(spec, found, expected) -> None:
    assert updated(started(spec, inspecting(**found)), mounting(volume("new"))) == expected


@pytest.mark.parametrize("writes", [False, True])
def test_the_return_after_a_mistake_is_a_risk_only_if_the_new_volume_was_written(writes: bool) -> None:
    cluster = started(service())
    cluster.writes = lambda task, mount: writes
    assert updated(cluster, mounting(volume("new"))) == [OTHER]
    found = risks(cluster, lambda: cluster.update("svc-db", mounting(volume())))
    assert [each.text.endswith("leave the mounts as they were") for each in found] == [True] * writes


@pytest.mark.parametrize(
    ("before", "after", "ending"),
    [
        (volume(), [volume("new")], "covey volume restore --node a new FILE)"),
        (volume(), [volume("taken")], "leave the mounts as they were"),
        (volume(), [volume(), volume("new", "/data/up")], "(covey volume copy-folder --node a data:/up new)"),
        (folder(), [folder("/b")], "copy the files, unless these are its earlier ones"),
    ],
)
def test_the_remedy_fits_the_change_of_mounts(before, after, ending) -> None:
    cluster = started(service("", before))
    cluster.volume("a", "taken", used=True)
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", mounting(*after)))
    assert risk.text.endswith(ending)


def test_undoing_an_update_that_never_started_is_no_risk() -> None:
    cluster = started(service("constraint=node.id==a"))
    cluster.holds = lambda task, state: state is TaskState.READY
    cluster.only("b")
    assert updated(cluster, mounting(volume("new"))) == [OTHER]
    assert updated(cluster, next_image) == [], "it was reported before"
    assert updated(cluster, mounting(volume())) == []


def test_a_volume_that_a_restore_has_filled_is_no_surprise() -> None:
    cluster = started(service())
    cluster.volume("b", "new")
    cluster.restore_volume("b", "new")
    assert updated(cluster, mounting(volume("new"))) == []
    assert cluster.where("svc-db") == ["b"]


@pytest.mark.parametrize("gone", ["scaled to 0", "stopped"])
@pytest.mark.parametrize("old", [volume(), folder(), volume("d-{{.Task.Slot}}")])
def test_a_service_without_tasks_still_has_its_data(gone, old) -> None:
    cluster = started(service("", old))
    cluster.stop("svc-db") if gone == "stopped" else cluster.scale("svc-db", 0)
    cluster.wait(20)
    assert updated(cluster, next_image) == []
    assert updated(cluster, mounting(volume("new"))) == [OTHER]
    assert kinds(cluster, lambda: cluster.scale("svc-db", 1)) == []
    assert updated(started(service("replicas=0", old)), mounting(volume("new"))) == []


def test_so_has_one_on_a_file_server_whose_last_node_is_gone() -> None:
    cluster = started(service("", nfs()))
    cluster.scale("svc-db", 0)
    cluster.wait(20)
    cluster.remove_node("a")
    assert updated(cluster, mounting(volume("new"))) == [OTHER]


def test_a_reader_has_data_too() -> None:
    cluster = started(service("", volume(read_only=True), name="web"), started(service()))
    assert updated(cluster, mounting(volume("new")), "svc-web") == [OTHER]


def test_new_anonymous_volumes_of_a_project_were_asked_for() -> None:
    cluster = started(service("", volume(kept_volume_name("db", "/data", "1"), labels=ANONYMOUS)))
    assert updated(cluster, mounting(volume(kept_volume_name("db", "/data", "2"), labels=ANONYMOUS))) == []
    assert updated(cluster, mounting(volume("named"))) == [OTHER]


def test_a_removal_renews_anonymous_volumes() -> None:
    spec = service("", volume("db-data-1f0c2a-{{.Service.ID}}-{{.Task.Slot}}", labels=ANONYMOUS))
    cluster, _ = created_again(spec, spec)
    cluster.remove("x" * 25)
    cluster.wait(20)
    assert cluster.binding(f"db-data-1f0c2a-{'x' * 25}-1") is not None
    assert not any("x" * 25 in each.text for each in risks(cluster, lambda: cluster.create(spec, "y" * 25)))


@pytest.mark.parametrize("becomes_global", [False, True])
def test_another_mode_is_reported_once(becomes_global: bool) -> None:
    modes = [service(), replace(service(), mode=GLOBAL)]
    cluster, found = created_again(*(modes if becomes_global else reversed(modes)))
    assert found == [RiskKind.OTHER_SCOPE]
    if becomes_global:
        cluster.remove("x" * 25)
        cluster.wait(20)
        assert kinds(cluster, lambda: cluster.create(modes[1], "third")) == []


@pytest.mark.parametrize("is_home", [True, False])
def test_the_constraints_of_an_owner_count_for_the_volume_of_its_sidecar(is_home: bool) -> None:
    cluster = started(mounting()(service(name="vpn")))
    started(service("network-of=vpn"), cluster)
    (home,) = cluster.nodes_with()
    node = home if is_home else min({"a", "b"} - {home})
    assert updated(cluster, on(node), "svc-vpn") == [OFF_HOME] * (not is_home)
