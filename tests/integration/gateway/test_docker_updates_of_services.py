"""Updates and rollbacks through Docker's API, with the real gateway, control API and planners."""

import json
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Revision
from manager.store.draft import Draft
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.gateway_process import gateway
from tests.support.docker_api.unix_http import ask, get
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

OLD, NEW = "sha256:" + "1" * 64, "sha256:" + "2" * 64
QUICK = {"Parallelism": 0, "Monitor": 1}


class Api:
    """A client of the gateway, and the cluster behind it."""

    def __init__(self, cluster: FakeCluster, socket: Path) -> None:
        self.cluster, self.socket = cluster, socket

    def get(self, path: str, **filters: str) -> Any:
        return get(self.socket, path, **filters)

    def post(self, path: str, body: object, status: int = 200) -> Any:
        response, answer = ask(self.socket, path, "POST", given=body)
        assert response.status == status, answer
        return json.loads(answer or "null")

    def update(self, path: str, spec: object = None, query: str = "", status: int = 200) -> Any:
        """Send a spec, by default the one that the object has."""
        found = self.get(path)
        url = f"{path}/update?version={found['Version']['Index']}{query}"
        return self.post(url, spec or found["Spec"], status)

    def until(self, path: str, state: str) -> None:
        wait_until(state, lambda: self.get(path).get("UpdateStatus", {}).get("State") == state)

    def revisions(self, name: str) -> list[Revision]:
        found = list[Revision]()
        self.cluster.change(lambda draft: found.extend(draft.all(Revision)))
        return sorted((each for each in found if each.spec.name == name), key=lambda each: each.number)

    def set_level(self, level: int) -> None:
        def change(draft: Draft) -> None:
            draft.put(replace(next(iter(draft.all(Cluster))), feature_level=level))

        self.cluster.change(change)


@pytest.fixture(scope="module")
def running() -> Iterator[Api]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with (
        TemporaryDirectory(prefix=f"{prefix()}-upd-") as folder,
        FakeCluster(Path(folder)) as cluster,
        gateway(cluster) as (path, _),
    ):
        yield Api(cluster, path)


@pytest.fixture
def api(running: Api) -> Api:
    running.set_level(FEATURE_LEVEL)
    return running


def service(name: str, image: str, replicas: int = 1, **task: object) -> dict[str, Any]:
    return {
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": image}, **task},
        "Mode": {"Replicated": {"Replicas": replicas}},
        "UpdateConfig": QUICK,
        "RollbackConfig": QUICK,
    }


def test_a_tag_is_looked_up_whenever_tasks_are_replaced(api: Api) -> None:
    def digest() -> str:
        return api.revisions("tag")[-1].spec.task.container.image_digest

    api.cluster.digests["moving"] = OLD
    api.post("/services/create", service("tag", "app:moving"), 201)
    assert digest() == OLD
    api.cluster.digests["moving"] = NEW
    api.update("/services/tag")
    api.update("/services/tag", service("tag", "app:moving", 2))
    assert digest() == OLD, "a scale starts no rollout"
    api.update("/services/tag", service("tag", "app:moving", 2, ForceUpdate=1))
    assert digest() == NEW
    shown = api.get("/services/tag")
    specs = [shown["Spec"]["TaskTemplate"], shown["PreviousSpec"]["TaskTemplate"]]
    wait_until("tasks", lambda: api.get("/tasks", service="tag"))
    specs += [each["Spec"] for each in api.get("/tasks", service="tag")]
    assert {each["ContainerSpec"]["Image"] for each in specs} == {"app:moving"}

    api.update("/services/tag", service("tag", f"app:moving@{OLD}", 2, ForceUpdate=2))
    assert digest() == OLD, "the client's own digest counts"
    api.update("/services/tag", service("tag", "app:moving", 2, ForceUpdate=2))
    assert digest() == NEW, "until it leaves it out"


def test_the_lookup_keeps_the_platforms_of_the_client_and_warns_of_a_silent_registry(api: Api) -> None:
    placement = {"Platforms": [{"Architecture": "arm64", "OS": "linux"}]}
    api.post("/services/create", service("arm", "app:1", Placement=placement), 201)
    assert api.revisions("arm")[0].spec.task.placement.platforms[0].architecture == "arm64"
    made = api.post("/services/create", service("silent", "silent.example/app:1"), 201)
    assert "silent.example does not answer" in made["Warnings"][0]


def test_a_rollback_restores_the_previous_spec_with_its_replicas(api: Api) -> None:
    api.post("/services/create", service("back", "nginx:2", 2), 201)
    api.update("/services/back", service("back", "nginx:3", 2))
    api.update("/services/back", service("back", "nginx:3", 4))
    before = api.get("/services/back")
    api.update("/services/back", query="&rollback=previous")
    after = api.get("/services/back")
    assert after["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] == "nginx:3"
    assert after["Spec"]["Mode"] == {"Replicated": {"Replicas": 2}}
    assert (after["Spec"], after["PreviousSpec"]) == (before["PreviousSpec"], before["Spec"])


def test_a_rollback_never_returns_to_what_failed_and_was_rolled_back(api: Api) -> None:
    api.post("/services/create", service("auto", "nginx:2"), 201)
    wait_until("its task", lambda: api.get("/tasks", service="auto"))
    api.update(
        "/services/auto", service("auto", "broken:1") | {"UpdateConfig": {"FailureAction": "rollback"}}
    )
    api.until("/services/auto", "rollback_completed")
    assert "PreviousSpec" not in api.get("/services/auto")
    refused = api.update("/services/auto", query="&rollback=previous", status=400)
    assert "does not have a previous spec" in refused["message"]


def test_an_update_without_changes_counts_but_adds_no_revision(api: Api) -> None:
    api.post("/services/create", service("same", "nginx:2"), 201)
    api.update("/services/same", service("same", "nginx:3"))
    for _ in range(2):
        before = api.get("/services/same")
        api.update("/services/same")
        after = api.get("/services/same")
        assert after["Version"]["Index"] > before["Version"]["Index"]
        assert after["PreviousSpec"] == after["Spec"] == before["Spec"]
    assert "changed nothing" in api.update("/services/same", query="&rollback=previous")["Warnings"][0]
    assert len(api.revisions("same")) == 2


def test_other_updates_without_changes_raise_the_version(api: Api) -> None:
    api.post("/secrets/create", {"Name": "key", "Data": "YQ=="}, 201)
    for path in ("/swarm", "/nodes/w1", "/secrets/key"):
        before = api.get(path)["Version"]["Index"]
        api.update(path)
        assert api.get(path)["Version"]["Index"] > before, path


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_completed_rollout_is_not_shown_after_the_next_update(api: Api, replicas: int) -> None:
    name = f"done{replicas}"
    api.post("/services/create", service(name, "nginx:2"), 201)
    wait_until("its task", lambda: api.get("/tasks", service=name))
    api.update(f"/services/{name}", service(name, "nginx:3"))
    api.until(f"/services/{name}", "completed")
    api.update(f"/services/{name}", service(name, "nginx:3", replicas))
    assert "UpdateStatus" not in api.get(f"/services/{name}")


def test_a_default_that_is_stated_later_is_given_back_without_a_revision(api: Api) -> None:
    api.post("/services/create", service("said", "nginx:2"), 201)
    assert "RestartPolicy" not in api.get("/services/said")["Spec"]["TaskTemplate"]
    api.update("/services/said", service("said", "nginx:2", RestartPolicy={"Condition": "any"}))
    assert api.get("/services/said")["Spec"]["TaskTemplate"]["RestartPolicy"]["Condition"] == "any"
    assert len(api.revisions("said")) == 1


def test_tuning_and_labels_of_the_cluster_are_kept(api: Api) -> None:
    api.update("/swarm", {"Labels": {"a": "b"}, "Raft": {"SnapshotInterval": 5000, "KeepOldSnapshots": 7}})
    api.update("/swarm", {"Labels": {"a": "c"}, "Raft": {"KeepOldSnapshots": 0}})
    spec = api.get("/swarm")["Spec"]
    assert (spec["Labels"], spec["Raft"]["SnapshotInterval"], spec["Raft"]["KeepOldSnapshots"]) == (
        {"a": "c"},
        5000,
        0,
    )


def test_what_docker_takes_in_other_forms(api: Api) -> None:
    for name in ("db", "db-old"):
        api.post("/configs/create", {"Name": name, "Data": "YQ==", "Labels": {"empty": None}}, 201)
    assert [each["Spec"]["Labels"] for each in api.get("/configs", names="db")] == [{"empty": ""}]
    assert api.get("/networks/") == api.get("/networks")
    assert api.get("/nodes?filters=null") == api.get("/nodes", membership="Accepted")
    api.post("/services/create", service("case", "nginx:2"), 201)
    wait_until("its task", lambda: api.get("/tasks", **{"service": "case", "desired-state": "Running"}))
    assert "ServiceStatus" in api.get("/services?status=yes")[0]
    assert "ServiceStatus" not in api.get("/services?status=None")[0]


def test_the_read_only_socket_shows_no_processes_and_no_options_of_volumes(api: Api) -> None:
    options = {"type": "cifs", "device": "//nas.example/share", "o": "password=hunter2"}
    mount = {
        "Type": "volume",
        "Source": "nas",
        "Target": "/nas",
        "VolumeOptions": {"DriverConfig": {"Options": options}},
    }
    api.post(
        "/services/create", service("nas", "", ContainerSpec={"Image": "nginx:2", "Mounts": [mount]}), 201
    )
    read_only = api.cluster.root / "docker-read-only" / "docker.sock"
    assert "hunter2" in json.dumps(api.get("/services/nas"))
    assert "hunter2" not in json.dumps(get(read_only, "/services/nas"))
    assert ask(read_only, "/containers/a/top?ps_args=axeww")[0].status == 403
    assert read_only.stat().st_mode & 0o777 == 0o666, "for tasks that do not run as root"
    assert api.socket.stat().st_mode & 0o777 == 0o660
