"""The JSON of Docker's clients, as far as the checks of a manager. The first byte chooses the request."""

import json
from collections.abc import Iterator
from types import UnionType
from typing import Any, get_args, get_origin

import msgspec

from covey.client.node_containers import NodeContainer
from covey.docker_json import inspected_container
from covey.docker_json.nodes import DockerNodeSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.files import DockerFileSpec, file_spec
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.docker_json.parse.one_off_updates import updated
from covey.docker_json.parse.one_off_wording import image_defaults, one_off_wording
from covey.docker_json.parse.one_offs import DockerContainerCreate, check_honoured, one_off_spec
from covey.docker_json.parse.registry import DockerAuth, registry_auth
from covey.docker_json.parse.services import new_service, updated_service
from covey.docker_json.parse.swarm import DockerSwarmInit, cluster_spec, updated_node_spec
from covey.docker_json.services import DockerServiceSpec, service_spec
from covey.errors import InvalidArgument
from covey.model.objects import Node, Revision
from covey.model.specs import ClusterSpec, ServiceSpec
from covey.model.states import FileKind
from covey.parse.labelled_options import LABELLED_OPTIONS
from covey.v1 import specs_pb2
from covey.validation.networks import check_network
from covey.validation.validate import check_node, check_service, doubts_about
from covey.wire.codec import from_message, to_message
from gateway.docker_api.filters import parse_filters
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target

SERVICE = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1"}}}
CURRENT = new_service(decode(json.dumps(SERVICE).encode(), DockerServiceSpec), {})


def sent(spec: Any) -> Any:
    """Return a spec as a manager gets it."""
    return from_message(to_message(spec, getattr(specs_pb2, type(spec).__name__)), type(spec))


def checked(spec: ServiceSpec) -> ServiceSpec:
    check_service(spec := sent(spec))
    doubts_about(spec)
    return spec


def service(body: bytes) -> None:
    asked = decode(body, DockerServiceSpec)
    spec = checked(new_service(asked, {}))
    shown = decode(msgspec.json.encode(service_spec(spec)), DockerServiceSpec)
    try:
        again = updated_service(spec, shown, {})
    except InvalidArgument as error:
        raise AssertionError("what clients read of a service is refused as an update") from error
    assert again == spec, "an update that changes nothing has changed the service"
    checked(updated_service(CURRENT, asked, {}))


def container(body: bytes) -> None:
    wanted = decode(body, DockerContainerCreate)
    check_honoured(body, wanted)
    spec = one_off_spec(wanted, "once", ("80/tcp",))
    checked(spec)
    revision = Revision(spec=spec, docker_wording=one_off_wording(body, wanted, image_defaults(b"")))
    inspected_container(NodeContainer(revision=revision))
    checked(updated(revision, body)[0])


def login(body: bytes) -> object:
    registry_auth(body.decode(errors="surrogateescape"))
    given = decode(body, DockerAuth)
    return given.registry, given.credentials


REQUESTS: tuple[
    tuple[Any, Any, dict[str, Any]], ...
] = (  # each with its body's type, and the least that it needs
    (service, DockerServiceSpec, SERVICE),
    (container, DockerContainerCreate, {"Image": "nginx:1"}),
    (
        lambda body: check_network(sent(network_spec(decode(body, DockerNetworkCreate)))),
        DockerNetworkCreate,
        {"Name": "net"},
    ),
    (
        lambda body: sent(cluster_spec(decode(body, DockerSwarmInit).settings, ClusterSpec())),
        DockerSwarmInit,
        {},
    ),
    (
        lambda body: check_node(sent(updated_node_spec(Node(id="n"), decode(body, DockerNodeSpec)))),
        DockerNodeSpec,
        {"Role": "worker", "Availability": "drain"},
    ),
    (
        lambda body: sent(file_spec(FileKind.CONFIG, decode(body, DockerFileSpec))),
        DockerFileSpec,
        {"Name": "c"},
    ),
    (login, DockerAuth, {"serveraddress": "https://example.com:5000/v1/", "auth": "YTpi"}),
    (
        lambda body: parse_filters(body.decode(errors="surrogateescape"), ("name", "label")),
        None,
        {"name": {"web": True}, "label": ["a=b"]},
    ),
)


def parse(data: bytes) -> None:
    REQUESTS[data[0] % len(REQUESTS) if data else 0][0](data[1:])


def examples(kind: Any) -> Iterator[Any]:
    """Yield values of a type, each of which sets one field, however deep that is."""
    if isinstance(kind, UnionType):
        yield from examples(get_args(kind)[0])
    elif get_origin(kind) is tuple:
        yield from ([each] for each in examples(get_args(kind)[0]))
    elif get_origin(kind) is dict:
        yield {"a": "1"}
    elif isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        for field in msgspec.structs.fields(kind):
            yield from ({field.encode_name: each} for each in examples(field.type))
    else:
        yield from {bool: [True], int: [5_000_000, 10**20], float: [0.5, 10**400]}.get(kind, ["e30="])


def merged(base: Any, more: Any) -> Any:
    if isinstance(base, dict) and isinstance(more, dict):
        return base | {key: merged(base.get(key), value) for key, value in more.items()}
    return more


LABELS = {
    "data-wait": "10m",
    "volume-sharing": "separate",
    "drain-time": "45s",
    "linger": "1.5s",
    "update-canary": "1",
    "route": "a.example=80,sticky=true",
    "allow-from": "192.0.2.0/24",
}
FILE = {"Name": "KEY", "UID": "0", "GID": "0", "Mode": 292}
PROFILE = '{"defaultAction":"SCMP_ACT_LOG","syscalls":[]}'
CONTAINERS = (
    {"Env": ["A={{.Task.Slot}}"], "Hosts": ["10.0.0.7 db"], "Healthcheck": {"Test": ["CMD", "true"]}},
    {"Mounts": [{"Type": "volume", "Source": "v", "Target": "/v"}, {"Type": "tmpfs", "Target": "/t"}]},
    {"Secrets": [{"SecretID": "s", "SecretName": "s", "File": FILE}]},
    {"Ulimits": [{"Name": "nofile", "Soft": 1, "Hard": 2}], "Sysctls": {"net.core.somaxconn": "1"}},
)
MEANINGFUL: tuple[list[dict[str, Any]], ...] = (
    [
        *({"Labels": {f"covey.{each.name}": LABELS.get(each.name, "none")}} for each in LABELLED_OPTIONS),
        *({"TaskTemplate": {"ContainerSpec": each}} for each in CONTAINERS),
        {
            "Labels": {"covey.autoscale": "min=1,max=3,cpu=50%"},
            "TaskTemplate": {"Resources": {"Limits": {"NanoCPUs": 10**9}}},
        },
        {"Labels": {"covey.schedule": "*/5 1-3 * * mon"}, "Mode": {"ReplicatedJob": {}}},
        {"Labels": {"covey.backup": "@daily"}, "TaskTemplate": {"ContainerSpec": CONTAINERS[1]}},
        {"Labels": {"covey.secret-env": "KEY"}, "TaskTemplate": {"ContainerSpec": CONTAINERS[2]}},
        {"TaskTemplate": {"Placement": {"Constraints": ["node.labels.a==b"]}}},
        {
            "TaskTemplate": {
                "LogDriver": {"Name": "json-file", "Options": {"max-size": "1m", "max-file": "3"}}
            }
        },
        {
            "TaskTemplate": {
                "LogDriver": {"Name": "syslog", "Options": {"syslog-address": "tcp://a.example:1"}}
            }
        },
        {"EndpointSpec": {"Ports": [{"Protocol": "udp", "TargetPort": 53, "PublishedPort": 53}]}},
    ],
    [
        {"HostConfig": {"Binds": ["v:/v:ro", "/a:/b:rshared"], "Tmpfs": {"/t": "size=1m,mode=700"}}},
        {"HostConfig": {"PortBindings": {"80-81/tcp": [{"HostIp": "::1", "HostPort": "8080-8081"}]}}},
        {"HostConfig": {"SecurityOpt": [f"seccomp={PROFILE}"], "ExtraHosts": ["db:10.0.0.7"]}},
        {"HostConfig": {"Devices": [{"PathOnHost": "/dev/fuse"}], "RestartPolicy": {"Name": "on-failure"}}},
        {"NetworkingConfig": {"EndpointsConfig": {"net": {"Aliases": ["a"]}}}, "Other": {"a": {"b": 0}}},
        {"hostconfig": {"Init": True}, "HostConfig": {}},
    ],
    [
        {"IPAM": {"Config": [{"Subnet": "10.1.0.0/24", "IPRange": "10.1.0.0/25", "Gateway": "10.1.0.1"}]}},
        {
            "Driver": "macvlan",
            "Options": {"parent": "eth0.10"},
            "IPAM": {"Config": [{"Subnet": "10.1.0.0/24"}]},
        },
        {"Options": {"com.docker.network.driver.mtu": "1400", "encrypted": ""}},
        {"Driver": "bridge"},
    ],
)


def seeds() -> Iterator[bytes]:
    for number, (_, kind, base) in enumerate(REQUESTS):
        meaningful = MEANINGFUL[number] if number < len(MEANINGFUL) else []
        for each in ({}, *meaningful, *(examples(kind) if kind else ())):
            yield bytes([number]) + json.dumps(merged(base, each), separators=(",", ":")).encode()


WORDS = tuple(rb"null true -1 1e999 9223372036854775808 \u0000 \ud800 \u00b2 \u0663 [] {} {{ none".split())
TARGET = Target(parse, (InvalidArgument,), seeds, WORDS)


def test_dockers_json() -> None:
    fuzz("docker_json")
