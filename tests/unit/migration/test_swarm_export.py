"""What an export makes of Docker's answers, and what an import makes of an export."""

import shlex
import subprocess
from pathlib import Path
from typing import Any

import pytest

from cli.migration.exported import Json, SwarmExport, SwarmFile, SwarmImage, SwarmNode, SwarmService
from cli.migration.inventory import DockerHost, Inventory, image_names, node_names, volume_notes
from cli.migration.io.export_file import open_export, read_export, write_export
from cli.migration.options import ImportOptions
from cli.migration.shell_commands import over_ssh
from cli.migration.swarm_placement import harmed_by_drain
from cli.migration.translation import Named, Translation
from covey.client.remote_address import RemoteAddress
from covey.errors import Corrupt, InvalidArgument
from covey.io.encrypted_file import Encryptor
from covey.model.difference import changes
from covey.model.networks.network_options import encrypted
from covey.model.specs import ContainerSpec, IpamConfig, LogConfig, Mount, ServiceSpec, TaskSpec
from covey.model.states import FileKind, MountKind

NODES = (
    SwarmNode("id-a", "a", "unix:///docker.sock", "/docker"),
    SwarmNode("id-b", "b", "ssh://b", "/docker"),
)
ONE, TWO, DIGEST = (f"sha256:{digit * 64}" for digit in "123")


def spec(name: str = "db", image: str = "app:1", volume: str = "", **task: Any) -> Json:
    mounts = [{"Type": "volume", "Source": volume, "Target": "/data"}] if volume else []
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image, "Mounts": mounts}, **task}}


def task(id: str, node: str, state: str = "running", slot: int = 1, service: str = "db") -> Json:
    status = {"State": state, "ContainerStatus": {"ContainerID": "" if state == "rejected" else id}}
    place = {"ServiceID": service, "NodeID": f"id-{node}", "Slot": slot}
    return {"ID": id, "CreatedAt": id, "Status": status, "DesiredState": state, **place}


def host(*volumes: str, runs: dict[str, str] | None = None, pulled: bool = False, **info: Any) -> DockerHost:
    """A node with these volumes, which `runs` tasks with images, by their ids."""
    digests = [f"app@{DIGEST}"] if pulled else []
    return DockerHost(
        info,
        [
            {"Labels": {"com.docker.swarm.task.id": id}, "ImageID": image}
            for id, image in (runs or {}).items()
        ],
        [{"Id": id, "RepoTags": ["app:1"], "RepoDigests": digests} for id in (runs or {}).values()],
        [{"Name": name, "Driver": "local", "Mountpoint": f"/docker/{name}"} for name in volumes],
    )


def export_of(hosts: dict[str, DockerHost], tasks: list[Json], *specs: Json) -> tuple[SwarmExport, list[str]]:
    inventory = Inventory(NODES, hosts, tasks)
    services = tuple(inventory.service({"ID": each["Name"], "Spec": each}) for each in specs)
    export = SwarmExport(
        "s", "", "here", NODES, services, volumes=inventory.volumes(), images=tuple(inventory.images.values())
    )
    return export, [*volume_notes(export), *inventory.notes]


@pytest.mark.parametrize(
    ("tasks", "counting"),
    [
        ([task("1", "b"), task("2", "a", "failed")], ["b"]),
        ([task("1", "a", "shutdown"), task("2", "b", "failed"), task("3", "a", "rejected")], ["b"]),
        ([task("1", "a"), task("2", "b", slot=2)], ["a", "b"]),
        ([], []),
    ],
)
def test_the_copy_of_a_volume_counts_that_a_task_had_last(tasks: list[Json], counting: list[str]) -> None:
    export, notes = export_of({"a": host("data"), "b": host("data")}, tasks, spec(volume="data"))
    assert export.current_nodes("data") == counting
    assert any(each.startswith("volume data on a") for each in notes) == ("a" not in counting)


@pytest.mark.parametrize("tasks", [[task("1", "a"), task("2", "b", slot=2)], []])
def test_each_slot_has_the_volume_of_its_template(tasks: list[Json]) -> None:
    export, _ = export_of({"a": host("db-1"), "b": host("db-2")}, tasks, spec(volume="db-{{.Task.Slot}}"))
    assert [export.current_nodes(each.name) for each in export.services[0].volumes] == [["a"], ["b"]]


def test_volumes_that_the_next_task_would_not_get_are_named() -> None:
    node = host("db-1", "f" * 64, "spare", runs={"1": ONE})
    node.containers[0]["Mounts"] = [{"Type": "volume", "Name": "f" * 64, "Destination": "/cache"}]
    _, notes = export_of({"a": node}, [task("1", "a")], spec(volume="db-{{.Task.ID}}"))
    assert [each.partition(":")[0] for each in notes] == [
        "the volume at /cache of service db",
        "the volume at /data of service db",
        "volume spare on a",
    ]


def test_of_two_images_with_one_tag_each_service_gets_that_of_its_newest_task() -> None:
    hosts = {"a": host(runs={"1": ONE, "3": ONE}), "b": host(runs={"2": TWO})}
    tasks = [task("1", "a"), task("2", "b", slot=2), task("3", "a", service="web")]
    export, notes = export_of(hosts, tasks, spec(), spec("web"))
    assert export.images == (SwarmImage(TWO, "app:1", "b"), SwarmImage(ONE, f"app:1-{'1' * 12}", "a"))
    assert [each.image_id for each in export.services] == [TWO, ONE]
    assert notes == ["image app:1 of service db on a: it differs from that on b, which all tasks will get"]


@pytest.mark.parametrize(
    ("image", "info", "saved", "digest"),
    [
        ("app:1", {}, "", DIGEST),
        ("app:1", {"DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]]}, ONE, ""),
        (f"app:1@{DIGEST}", {}, "", ""),
        (f"127.0.0.1:5000/app:1@{DIGEST}", {}, ONE, ""),
        (f"localhost/app:1@{DIGEST}", {}, ONE, ""),
    ],
)
def test_an_image_is_saved_unless_a_registry_has_it(image: str, info: Json, saved: str, digest: str) -> None:
    export, _ = export_of(
        {"a": host(runs={"1": ONE}, pulled=True, **info)}, [task("1", "a")], spec(image=image)
    )
    assert (export.services[0].image_id, export.services[0].image_digest) == (saved, digest)


def test_an_image_with_two_names_keeps_both() -> None:
    tasks = [task("1", "a"), task("2", "a", service="worker"), task("3", "a", service="other")]
    hosts = {"a": host(runs={"1": ONE, "2": ONE, "3": TWO})}
    export, _ = export_of(hosts, tasks, spec(), spec("worker", "worker:1"), spec("other", "worker:1"))
    assert len(export.images) == 2
    assert len(set(image_names(export).values())) == 3
    export, _ = export_of(hosts, tasks, spec(), spec("worker", "worker:1"))
    assert image_names(export) == {"db": "app:1", "worker": "worker:1"}


def test_an_image_of_a_registry_is_saved_on_request_and_from_then_on() -> None:
    service = {"ID": "db", "Spec": spec(image=f"app:1@{DIGEST}")}
    first = Inventory(NODES, {"a": host(runs={"1": ONE}, pulled=True)}, [task("1", "a")])
    earlier = SwarmExport(
        "s", "", "here", NODES, (first.service(service, save=True),), images=tuple(first.images.values())
    )
    later = Inventory(NODES, {}, [], earlier)
    assert (later.service(service).image_id, later.images) == (ONE, {ONE: SwarmImage(ONE, "app:1", "a")})


@pytest.mark.parametrize(
    ("policy", "states", "has_ended"),
    [
        ({"Condition": "none"}, ["complete"], True),
        ({"Condition": "none"}, ["failed"], True),
        ({"Condition": "on-failure"}, ["failed", "complete"], True),
        ({"Condition": "any", "MaxAttempts": 1}, ["failed", "failed"], True),
        ({"Condition": "on-failure"}, ["failed", "ready"], False),
        ({"Condition": "none"}, ["running"], False),
        ({"Condition": "none"}, [], False),
        ({}, ["complete"], False),
    ],
)
def test_a_service_has_ended_if_no_task_is_to_follow(
    policy: Json, states: list[str], has_ended: bool
) -> None:
    tasks = [task(str(number), "a", state) for number, state in enumerate(states)]
    assert export_of({}, tasks, spec(RestartPolicy=policy))[0].services[0].last_run.has_ended == has_ended


def test_the_tasks_of_a_paused_update_give_no_image_its_name() -> None:
    old = task("1", "a") | {"Spec": spec(image="app:0")["TaskTemplate"]}
    export, _ = export_of({"a": host(runs={"1": ONE})}, [old], spec(image="app:2"))
    assert (export.services[0].last_run.is_half_updated, export.images) == (True, ())


def test_a_drain_harms_what_has_data_on_the_node_and_may_run_elsewhere() -> None:
    def binding(name: str, path: str) -> Json:
        return spec(
            name, ContainerSpec={"Image": "app", "Mounts": [{"Type": "bind", "Source": path, "Target": "/b"}]}
        )

    specs = [
        spec(volume="data"),
        binding("site", "/srv/site"),
        binding("clock", "/etc/localtime"),
        spec("web"),
        spec("pinned", volume="data", Placement={"Constraints": ["node.hostname==a"]}),
        spec("agent", volume="data") | {"Mode": {"Global": {}}},
    ]
    tasks = [task(each["Name"], "a", service=each["Name"]) for each in specs]
    export, _ = export_of({"a": host("data")}, tasks, *specs)
    assert [[each.name for each in harmed_by_drain(export, node)] for node in "ab"] == [["db", "site"], []]


def test_a_network_is_encrypted_whatever_the_option_says() -> None:
    network = {"Name": "front", "Driver": "overlay", "Options": {"encrypted": "false"}}
    translation = Translation(SwarmExport("s", "", "here", networks=(network,)))
    assert [encrypted(each.options) for each in translation.networks.values()] == [True]
    assert translation.notes[0].startswith("encrypted=false of network front: Docker encrypts")


def test_a_host_that_has_joined_twice_is_its_ready_node() -> None:
    nodes = [
        {"ID": id, "Description": {"Hostname": "a"}, "Status": {"State": id}} for id in ("down", "ready")
    ]
    assert node_names(nodes) == {"down": "down", "ready": "a"}


def test_constraints_name_the_nodes_of_the_cluster() -> None:
    placement = {
        "Constraints": ["node.id != id-a", "node.id==id-b", "node.hostname==B", "node.role==manager"]
    }
    export = SwarmExport("s", "", "here", NODES, (SwarmService(spec(Placement=placement)),))
    assert Translation(export, renamed={"b": "new"}).services["db"].task.placement.constraints == (
        "node.hostname != a",
        "node.hostname == new",
        "node.hostname == new",
        "node.role==manager",
    )


@pytest.mark.parametrize(("subnet", "kept"), [("10.0.7", False), ("10.9.0", True), ("192.168.3", True)])
def test_a_network_loses_what_the_swarm_has_assigned(subnet: str, kept: bool) -> None:
    network = {
        "Name": "front",
        "Driver": "overlay",
        "IPAM": {"Config": [{"Subnet": f"{subnet}.0/24", "Gateway": f"{subnet}.1"}]},
        "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4097", "encrypted": ""},
    }
    translation = Translation(SwarmExport("s", "", "here", networks=(network,)))
    (made,) = translation.networks.values()
    assert any(f"{subnet}.0/24 of front" in each for each in translation.all_notes()) != kept
    assert (made.options, made.ipam) == ({"encrypted": ""}, (IpamConfig(f"{subnet}.0/24"),) * kept)


def test_all_that_has_no_spec_is_named() -> None:
    export = SwarmExport(
        "s",
        "",
        "here",
        services=(
            SwarmService(spec(Runtime="plugin")),
            SwarmService(spec("web", Resources={"SwapBytes": 5})),
        ),
        networks=({"Name": "lan", "Driver": "macvlan", "ConfigFrom": {"Network": "local"}},),
        files=(SwarmFile(FileKind.SECRET, {"Name": "key", "Templating": {"Name": "golang"}}),),
    )
    translation = Translation(export)
    assert list(translation.refused) == [
        Named("service", "db"),
        Named("network", "lan"),
        Named("secret", "key"),
    ]
    assert translation.notes == [
        "the setting TaskTemplate.Resources.SwapBytes of service web: Covey does not support it"
    ]


def test_options_that_only_decorate_log_files_do_not_stop_a_service() -> None:
    log = {"Name": "json-file", "Options": {"tag": "{{.Name}}", "max-size": "1m"}}
    translation = Translation(SwarmExport("s", "", "here", services=(SwarmService(spec(LogDriver=log)),)))
    assert translation.services["db"].task.container.log == LogConfig("json-file", {"max-size": "1m"})
    assert translation.notes == ["the log options tag of service db: they would have no effect"]


def test_the_order_of_the_options_of_a_volume_is_no_change() -> None:
    def mounting(options: dict[str, str]) -> ServiceSpec:
        mount = Mount(MountKind.VOLUME, "data", "/data", volume_options=options, labels=options)
        return ServiceSpec(task=TaskSpec(ContainerSpec(mounts=(mount,))))

    options = {"type": "nfs", "device": ":/data"}
    assert not changes(mounting(options), mounting(dict(sorted(options.items()))), {})


def test_the_socket_of_another_machine_is_not_taken_for_one_of_this() -> None:
    export = SwarmExport("s", "unix:///docker.sock", "here", NODES)
    assert ImportOptions().applied_to(export, "here") == export
    elsewhere = ImportOptions().applied_to(export, "there")
    assert [elsewhere.address, *(each.address for each in elsewhere.nodes)] == ["", "", "ssh://b"]


def test_names_stay_text_in_remote_commands() -> None:
    name = "a b'; $(echo no) `echo no` *"
    *_, script = over_ssh(RemoteAddress("ssh", "host"), ["printf", "%s", name])
    assert subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout == name
    assert shlex.split(script)[-1] == name


def test_only_a_whole_export_with_its_passphrase_is_read(tmp_path: Path) -> None:
    path, export = tmp_path / "file", SwarmExport("s", "", "here", images=(SwarmImage(ONE, "app:1", "a"),))
    with path.open("wb") as file:
        write_export(file, "right", export, [[b"layer" * 50_000, b"", b"end"]])
    with open_export(path, "right") as reader:
        assert (reader.export, b"".join(reader.part())) == (export, b"layer" * 50_000 + b"end")
    with pytest.raises(InvalidArgument, match="the passphrase is wrong"):
        read_export(path, "wrong")
    path.write_bytes(path.read_bytes()[:-1])
    with pytest.raises(Corrupt, match="truncated"):
        read_export(path, "right")
    backup = Encryptor("right", cost=1)
    for other in (
        b"",
        b"plain text",
        backup.start() + backup.add(b"a backup of a cluster, say") + backup.finish(),
    ):
        path.write_bytes(other)
        with pytest.raises(InvalidArgument, match="is not an export"):
            read_export(path, "right")
