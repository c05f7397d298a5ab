"""The body of `POST /containers/create`."""

import json

import pytest

from covey.docker_json.parse import decode
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured, one_off_spec
from covey.errors import InvalidArgument
from covey.model.specs import Device, DeviceRate, GenericResource, NetworkAttachmentSpec, OneOff, ServiceSpec
from covey.model.states import MountKind, Protocol, RestartCondition


def spec_of(exposed: tuple[str, ...] = (), **fields: object) -> ServiceSpec:
    body = json.dumps({"Image": "alpine", **fields}).encode()
    wanted = decode(body, DockerContainerCreate)
    check_honoured(body, wanted)
    return one_off_spec(wanted, "job", exposed)


def test_what_clients_always_send_asks_for_nothing() -> None:
    host = {
        "NetworkMode": "default",
        "MemorySwappiness": -1,
        "OomKillDisable": False,
        "BlkioWeightDevice": [],
        "MaskedPaths": None,
        "LogConfig": {"Type": "", "Config": {}},
        "RestartPolicy": {"Name": "no", "MaximumRetryCount": 0},
    }
    endpoints = {"EndpointsConfig": {"default": {"IPAMConfig": {"IPv4Address": ""}, "GwPriority": 0}}}
    assert spec_of(AttachStdout=True, Domainname="", HostConfig=host, NetworkingConfig=endpoints) == spec_of()


@pytest.mark.parametrize(
    ("fields", "says"),
    [
        ({"hostconfig": {"links": ["db"]}}, r"links \(--link\).*docker network create"),
        ({"HostConfig": {"PidMode": "container:db"}}, "only together with --network container:db"),
        ({"HostConfig": {"DeviceRequests": [{"Count": -1}]}}, "--gpus.* can only be a number"),
        ({"HostConfig": {"Cgroup": "a", "UTSMode": "host"}}, "Cgroup is not .*; UTSMode"),
        ({"HostConfig": {"MemorySwap": 512}}, "needs a memory limit"),
        ({"HostConfig": {"CpuPeriod": 5}}, "CpuPeriod .* out of range"),
        ({"HostConfig": {"CpuQuota": 5000, "NanoCpus": 10**9}}, "cannot be combined"),
        ({"HostConfig": {"MaskedPaths": []}}, "systempaths"),
        ({"HostConfig": {"Memory": 5, "MemorySwap": 4}}, "--memory-swap 4 is less than --memory 5"),
        ({"HostConfig": {"NetworkMode": "container:"}}, "container:NAME"),
        ({"HostConfig": {"RestartPolicy": {"Name": "often"}}}, "'often' is not a restart policy"),
        ({"HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "x"}]}}}, "'x' is not a port"),
        ({"HostConfig": {"PortBindings": {"80/tcp": 5}}}, "invalid JSON"),
        ({"HostConfig": {"SecurityOpt": ["label=disable"]}}, "SELinux"),
        (
            {
                "NetworkingConfig": {
                    "EndpointsConfig": {"a": {"IPAMConfig": {"LinkLocalIPs": ["169.254.0.9"]}}}
                }
            },
            "--link-local-ip",
        ),
        ({"NetworkingConfig": {"EndpointsConfig": {"a": 5}}}, "invalid JSON"),
        ({"Entrypoint": [""]}, "no command"),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(fields: dict[str, object], says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        spec_of((), **fields)


def test_devices_and_privileges() -> None:
    host = {
        "Devices": [{"PathOnHost": "/dev/fuse", "PathInContainer": "/dev/fuse", "CgroupPermissions": "rwm"}],
        "DeviceRequests": [
            {"Driver": "cdi", "DeviceIDs": ["a.com/b=c"]},
            {"Count": 2, "Capabilities": [["gpu"]]},
        ],
        "BlkioDeviceWriteIOps": [{"Path": "/dev/sda", "Rate": 50}],
        "Privileged": True,
        "PidMode": "host",
        "IpcMode": "shareable",
    }
    task = spec_of(HostConfig=host).task
    assert task.container.devices == (Device("/dev/fuse"), Device("a.com/b=c"))
    assert task.container.device_write_iops == (DeviceRate("/dev/sda", 50),)
    assert (task.container.privileged, task.container.pid_mode, task.container.ipc_mode) == (True, "host", "")
    assert task.resources.reservations.generic == (GenericResource("gpu", count=2),)


def test_settings() -> None:
    host = {
        "AutoRemove": True,
        "Binds": ["data:/data:ro"],
        "Tmpfs": {"/run": "size=1k"},
        "NetworkMode": "front",
        "ExtraHosts": ["db=10.0.0.7"],
        "SecurityOpt": ["no-new-privileges"],
    }
    spec = spec_of(
        Entrypoint=[""],
        Cmd="date",
        Env=["A=b", "UNSET"],
        Volumes={"/data": {}, "/cache": {}},
        HostConfig=host,
        NetworkingConfig={"EndpointsConfig": {"front": {"aliases": ["api"]}, "back": None}},
    )
    container = spec.task.container
    assert (container.command, container.args, container.env) == (("date",), (), ("A=b", "UNSET"))
    assert (container.hosts, container.no_new_privileges) == (("db:10.0.0.7",), True)
    assert [(each.kind, each.source, each.target) for each in container.mounts] == [
        (MountKind.VOLUME, "data", "/data"),
        (MountKind.TMPFS, "", "/run"),
        (MountKind.VOLUME, "", "/cache"),
    ]
    assert spec.task.networks == (NetworkAttachmentSpec("front", ("api",)), NetworkAttachmentSpec("back"))
    assert (spec.one_off, spec.task.restart.condition) == (
        OneOff(auto_remove=True, as_docker=True),
        RestartCondition.NONE,
    )


def test_ports_and_restarts() -> None:
    host = {
        "PortBindings": {"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "8080"}]},
        "PublishAllPorts": True,
        "RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 3},
    }
    spec = spec_of(("80", "53/udp"), HostConfig=host)
    assert [
        (p.published_address, p.published_port, p.target_port, p.protocol) for p in spec.endpoint.ports
    ] == [
        ("127.0.0.1", 8080, 80, Protocol.TCP),
        ("", 0, 53, Protocol.UDP),
    ]
    assert (spec.task.restart.condition, spec.task.restart.max_attempts) == (RestartCondition.ON_FAILURE, 3)


@pytest.mark.parametrize("address", ["::1", "[::1]"])
def test_an_address_of_ipv6_needs_no_brackets(address: str) -> None:
    spec = spec_of(HostConfig={"PortBindings": {"80/tcp": [{"HostIp": address, "HostPort": "8080"}]}})
    assert spec.endpoint.ports[0].published_address == "::1"


def test_defaults_and_what_docker_ignores_ask_for_nothing() -> None:
    host = {"CpuShares": "", "CpuPeriod": 100_000, "CpuQuota": -1, "MemorySwap": -1, "Newer": 1}
    assert spec_of(name="job", HostConfig=host) == spec_of()


def test_an_empty_list_removes_the_entrypoint_of_the_image() -> None:
    assert spec_of(Entrypoint=[], Cmd=["date"]).task.container.command == ("date",)
    assert spec_of(Entrypoint=[]).task.container.command == ("",)
    assert spec_of(Entrypoint=None, Cmd=["date"]).task.container.command == ()
