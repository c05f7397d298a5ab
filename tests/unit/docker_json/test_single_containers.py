"""A single container reads back what was sent, also after updates, and has Docker's states and addresses."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from covey import docker_json
from covey.client.node_containers import ContainerStage, MountInContainer, NodeContainer
from covey.docker_json.parse import decode
from covey.docker_json.parse.one_off_updates import connection, updated
from covey.docker_json.parse.one_off_wording import image_defaults, one_off_wording
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured, one_off_spec
from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.model.objects import Endpoint, Network, Revision, Subnet, Task
from covey.model.one_offs import disconnected
from covey.model.specs import NetworkAttachmentSpec, NetworkSpec, OneOff, Resources
from covey.validation.one_offs import check_one_off
from covey.validation.validate import check_service
from gateway.docker_api.local.node_state import bridge_network

IMAGE = {
    "Env": ["A=1", "B=2"],
    "Cmd": ["serve"],
    "Volumes": {"/data": {}},
    "Healthcheck": {"Test": ["CMD", "ok"]},
}
NFS = {"Name": "local", "Options": {"type": "nfs", "device": ":/a", "o": "addr=10.0.0.1,password=hunter2"}}
HOST = {
    "NetworkMode": "front",
    "Binds": ["v:/v:rw", "/srv/a:/a"],
    "Mounts": [
        {"Type": "bind", "Source": "/srv/b", "Target": "/b", "BindOptions": {"CreateMountpoint": True}},
        {"Type": "volume", "Source": "n", "Target": "/n", "VolumeOptions": {"DriverConfig": NFS}},
    ],
    "Tmpfs": {"/run": "size=1m"},
    "RestartPolicy": {"Name": "unless-stopped", "MaximumRetryCount": 0},
    "PortBindings": {
        "80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}, {"HostIp": "::1", "HostPort": ""}]
    },
    "CapAdd": ["NET_ADMIN"],
    "SecurityOpt": ["no-new-privileges:true"],
    "IpcMode": "shareable",
    "LogConfig": {"Type": "json-file", "Config": {"max-size": "1m"}},
    "CpuShares": 1024,
    "CpuQuota": 25_000,
    "CpuPeriod": 50_000,
    "NanoCpus": 0,
    "Memory": 2**26,
    "MemorySwap": 2**27,
    "PidsLimit": 50,
}


def created(**fields: object) -> NodeContainer:
    body = json.dumps({"Image": "app", **fields}).encode()
    wanted = decode(body, DockerContainerCreate)
    check_honoured(body, wanted)
    spec = one_off_spec(wanted, "db")
    check_service(spec)
    spec = replace(
        spec, task=replace(spec.task, container=replace(spec.task.container, image_digest="sha256:0"))
    )
    wording = one_off_wording(body, wanted, image_defaults(json.dumps({"config": IMAGE}).encode()))
    revision = Revision(spec=spec, docker_wording=wording)
    return NodeContainer("t1", Task("t1", service_id="s1", restarts=2), revision, ContainerStage.RUNNING)


def inspected(container: NodeContainer) -> Any:
    return json.loads(docker_json.encode(docker_json.inspected_container(container)))


def after(container: NodeContainer, **fields: object) -> NodeContainer:
    spec, wording = updated(container.revision, json.dumps(fields).encode())
    return replace(container, revision=Revision(spec=spec, docker_wording=wording))


def test_it_reads_back_what_was_sent() -> None:
    config = {
        "Image": "app",
        "AttachStdout": True,
        "StopTimeout": -1,
        "Entrypoint": [],
        "Cmd": ["date"],
        "Labels": {},
    }
    mounts = (MountInContainer("volume", "v", target="/v"), MountInContainer("tmpfs", target="/run"))
    container = replace(created(HostConfig=HOST, **config), mounts=mounts)
    found = inspected(container)
    assert {name: found["HostConfig"][name] for name in HOST} == HOST
    assert {name: found["Config"][name] for name in config} == config
    assert found["NetworkSettings"]["Ports"] == {"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}]}
    assert [each["Mode"] for each in found["Mounts"]] == ["rw"]
    listed = docker_json.listed_container(container, 0)
    assert (listed.Image, listed.HostConfig.NetworkMode) == ("app", "front")
    assert container.revision.spec.one_off == OneOff(as_docker=True, made_sources=("/srv/a", "/srv/b"))


def test_the_image_adds_its_defaults_and_covey_none() -> None:
    container = created(Env=["B=3"], Healthcheck={"Retries": 7})
    found = inspected(replace(container, env=("A=1", "B=3", "COVEY_NODE_NAME=m1")))["Config"]
    assert (found["Env"], found["Cmd"], found["Volumes"]) == (["B=3", "A=1"], ["serve"], {"/data": {}})
    assert found["Healthcheck"] == {"Test": ["CMD", "ok"], "Retries": 7}
    assert "StopTimeout" not in found


def test_the_wording_has_no_secrets_and_leaves_the_service_alone() -> None:
    revision = created(HostConfig=HOST, Env=["KEY=hunter2"]).revision
    assert "hunter2" not in revision.docker_wording
    assert docker_json.revision_spec(revision) == docker_json.service_spec(revision.spec)


def test_an_update_changes_only_what_it_names() -> None:
    before = created(HostConfig=HOST)
    assert inspected(after(before, **inspected(before)["HostConfig"])) == inspected(before)
    change = {"CpuQuota": 100_000, "RestartPolicy": {"Name": "always", "MaximumRetryCount": 0}}
    changed = after(before, Memory=0, **change)
    kept = Resources(0, 2**26, cpu_shares=1024, swap_bytes=2**26)
    assert changed.revision.spec.task.resources.limits == replace(kept, nano_cpus=2 * 10**9, pids=50)
    assert inspected(changed)["HostConfig"] == inspected(before)["HostConfig"] | change
    assert after(before, CpuQuota=-1, PidsLimit=0).revision.spec.task.resources.limits == kept
    with pytest.raises(InvalidArgument, match=r"CpusetMems .*; BlkioWeight"):
        after(before, CpusetMems="0", BlkioWeight=50)


@pytest.mark.parametrize(
    ("before", "change", "swap", "shown"),
    [
        (128, {"Memory": 96}, 32, 128),
        (128, {"Memory": 256}, 0, 256),
        (128, {"Memory": 256, "MemorySwap": 128}, 0, 256),
        (128, {"MemorySwap": 64}, 0, 64),
        (64, {"Memory": 32, "MemorySwap": 64}, 32, 64),
        (0, {"MemorySwap": -1}, -1, -1),
        (-1, {"Memory": 96}, -1, -1),
    ],
)
def test_swap_after_an_update(before: int, change: dict[str, int], swap: int, shown: int) -> None:
    def mib(number: int) -> int:
        return max(number << 20, -1)

    container = created(HostConfig={"Memory": mib(64), "MemorySwap": mib(before)})
    container = after(container, **{name: mib(each) for name, each in change.items()})
    assert container.revision.spec.task.resources.limits.swap_bytes == mib(swap)
    assert inspected(container)["HostConfig"]["MemorySwap"] == mib(shown)


@pytest.mark.parametrize(
    "host",
    [{"CpuShares": 1}, {"CpuShares": -5}, *({"CpusetCpus": each} for each in ("a", "2-1", "0,", "1-99999"))],
)
def test_invalid_cpu_limits(host: dict[str, object]) -> None:
    with pytest.raises(InvalidArgument, match=r"cpu-shares.*out of range|invalid value .* --cpuset-cpus"):
        created(HostConfig=host)


def test_services_have_no_cpu_set() -> None:
    with pytest.raises(InvalidArgument, match="only for single containers"):
        check_one_off(replace(created(HostConfig={"CpusetCpus": "0"}).revision.spec, one_off=None))


def test_an_update_without_wording_shows_through() -> None:
    before = created(HostConfig=HOST)
    spec = after(before, NanoCpus=10**9, Memory=2**30, RestartPolicy={"Name": "no"}).revision.spec
    found = inspected(replace(before, revision=replace(before.revision, spec=spec)))["HostConfig"]
    assert (found["NanoCpus"], found["CpuQuota"], found["MemorySwap"]) == (10**9, 0, 2**30)
    assert found["RestartPolicy"]["Name"] == "no"


def test_a_connection_has_aliases_a_fixed_address_and_a_priority() -> None:
    def sent(settings: bytes) -> tuple[str, NetworkAttachmentSpec]:
        return connection("lan", b'{"container": "db", "EndpointConfig": {%s}}' % settings)

    assert sent(b'"IPAMConfig": null, "aliases": ["a"]') == ("db", NetworkAttachmentSpec("lan", ("a",)))
    fixed = NetworkAttachmentSpec("lan", ipv4_address="10.0.0.9", gw_priority=-1)
    assert sent(b'"IPAMConfig": {"IPv4Address": "10.0.0.9"}, "GwPriority": -1') == ("db", fixed)
    with pytest.raises(InvalidArgument, match="--link-local-ip"):
        sent(b'"IPAMConfig": {"LinkLocalIPs": ["169.254.0.9"]}')


def test_paused_and_restarting_count_as_running() -> None:
    paused = replace(created(), paused=True)
    restarting = replace(created(), phase=ContainerStage.EXITED, restarting=True, exit_code=3)
    for container, word in ((paused, "Paused"), (restarting, "Restarting")):
        state = inspected(container)["State"]
        assert (state["Status"], state["Running"], state[word]) == (word.lower(), True, True)
    assert docker_json.container_status(paused, 10**9) == "Up 1 second (Paused)"
    assert docker_json.container_status(restarting, 10**9) == "Restarting (3) 1 second ago"
    assert inspected(restarting)["RestartCount"] == 2


def test_its_networks_while_it_runs_and_afterwards() -> None:
    container = replace(
        created(NetworkingConfig={"EndpointsConfig": {"n1": {"Aliases": ["sql"]}, "bridge": {}}}),
        networks=(
            Network("n1", spec=NetworkSpec("front")),
            Network("n0", spec=NetworkSpec("ingress", ingress=True)),
            replace(predefined.NETWORKS[0], subnets=(Subnet("172.29.0.0/16", "172.29.0.1"),)),
        ),
        endpoints=(Endpoint("e0", network_id="n0"), Endpoint("e1", network_id="n1", addresses=("10.0.1.2",))),
        gateway_addresses=("172.29.0.2",),
    )
    found = inspected(container)["NetworkSettings"]
    assert (found["IPAddress"], found["IPPrefixLen"], found["Gateway"]) == ("172.29.0.2", 16, "172.29.0.1")
    assert found["Networks"]["front"]["DNSNames"] == ["db", "sql", "s1"]
    assert bridge_network([container]).Containers["s1"].IPv4Address == "172.29.0.2/16"
    stopped = inspected(replace(container, phase=ContainerStage.EXITED))["NetworkSettings"]["Networks"]
    assert {name: each["IPAddress"] for name, each in stopped.items()} == {"bridge": "", "front": ""}


def test_it_keeps_its_network_mode_without_any_network() -> None:
    revision = created().revision
    found = inspected(
        NodeContainer(revision=replace(revision, spec=disconnected(revision.spec, "bridge", "")))
    )
    assert (found["HostConfig"]["NetworkMode"], found["NetworkSettings"]["Networks"]) == ("default", {})
