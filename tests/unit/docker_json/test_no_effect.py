"""No part of a request is dropped: it changes the spec, is refused, or gets a warning."""

import json
from typing import Any

import pytest

from covey.docker_json.parse import decode, no_effect
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured, one_off_spec
from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec
from covey.validation.networks import check_network

BIND = {"Type": "bind", "Source": "/a", "Target": "/a", "ReadOnly": True}
BASE = {"Memory": 1 << 26, "Mounts": [BIND], "DeviceRequests": [{"Count": 1, "Capabilities": [["gpu"]]}]}
# Fields of `HostConfig` that the spec of a container lacks, with the emptiest values that ask for something.
ASKING: list[dict[str, Any]] = [
    *(
        {name: 2}
        for name in "CpuShares CpuRealtimePeriod CpuRealtimeRuntime KernelMemory KernelMemoryTCP".split()
    ),
    *({name: "0"} for name in "CpusetCpus CpusetMems CgroupParent Cgroup Runtime VolumeDriver".split()),
    *({name: {"a": ""}} for name in ("Annotations", "StorageOpt")),
    *({name: []} for name in ("MaskedPaths", "ReadonlyPaths")),
    *({name: [""]} for name in ("Links", "VolumesFrom", "DeviceCgroupRules")),
    *({"MemorySwap": each} for each in (-1, 1 << 27)),
    *({name: 0} for name in ("MemorySwappiness", "memoryswappiness")),
    {"Mounts": [BIND | {"BindOptions": {"ReadOnlyNonRecursive": True}}]},
    {"Mounts": [BIND | {"TmpfsOptions": {"SizeBytes": 1}}]},
    {"DeviceRequests": [{"Count": 1, "Capabilities": [["gpu", "video"]]}]},
]


def outcome(host: dict[str, Any], **fields: object) -> tuple[ServiceSpec, list[str]]:
    body = json.dumps({"Image": "app", "HostConfig": BASE | host, **fields}).encode()
    check_honoured(body, wanted := decode(body, DockerContainerCreate))
    return one_off_spec(wanted, "a"), list(no_effect.of_container(body))


@pytest.mark.parametrize("host", ASKING, ids=str)
def test_no_field_is_dropped(host: dict[str, Any]) -> None:
    plain = outcome({})
    try:
        is_noticed = outcome(host) != plain
    except InvalidArgument as error:
        is_noticed = min(host) in str(error)
    assert is_noticed


def test_defaults_get_no_warning() -> None:
    assert not outcome({"MemorySwappiness": -1, "ReadonlyPaths": None, "KernelMemory": 0, "StorageOpt": {}})[
        1
    ]


def test_what_a_release_took_only_gets_a_warning() -> None:
    assert "--memory-swappiness" in outcome({"MemorySwappiness": 0})[1][0]
    assert "MemorySwappiness" in no_effect.of_update(b'{"MemorySwappiness": 0}')[0]
    assert "network front" in outcome({"NetworkMode": "front"}, NetworkDisabled=True)[1][0]
    assert "alias" in outcome({}, NetworkingConfig={"EndpointsConfig": {"bridge": {"Aliases": ["a"]}}})[1][0]
    task = {"ContainerSpec": {"Mounts": [BIND | {"BindOptions": {"CreateMountpoint": True}}]}}
    (warning,) = no_effect.of_service(json.dumps({"TaskTemplate": task}).encode())
    assert "CreateMountpoint of mount /a" in warning


def test_all_that_changes_nothing_shares_one_line() -> None:
    (warning,) = outcome({"MemorySwappiness": 0, "KernelMemory": 2, "Annotations": {"a": ""}})[1]
    assert all(each in warning for each in ("MemorySwappiness", "KernelMemory", "Annotations"))


@pytest.mark.parametrize(
    "option", ["enable_icc=false", "host_binding_ipv4=127.0.0.1", "enable_ip_masquerade=false"]
)
def test_an_option_that_would_protect_a_network_is_refused(option: str) -> None:
    name, value = f"com.docker.network.bridge.{option}".split("=")
    with pytest.raises(InvalidArgument, match=name):
        check_network(network_spec(DockerNetworkCreate("a", "bridge", Options={name: value})))
