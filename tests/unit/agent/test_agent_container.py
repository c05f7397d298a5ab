import pytest
from msgspec.structs import replace

from agent.dns.feed import ResolverNetwork, Upstream
from agent.images.images import ImageConfig, LocalImage
from agent.network.networks import Attachment, Sandbox
from agent.runtime.runtime import Container
from agent.tasks.container import build_container
from agent.tasks.container_files import NodeFacts, build_resolver, hosts_file, own_addresses
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.cluster_images import image_reference
from covey.model.objects import Endpoint, Network, Revision, Task
from covey.model.specs import (
    ContainerSpec,
    Device,
    DnsConfig,
    GenericResource,
    Mount,
    NetworkSpec,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind, ServiceModeKind

NODE = NodeFacts("n1", "host1", (Upstream("9.9.9.9"),), ("example.org",))
FRONT = Network(id="net", spec=NetworkSpec(name="front"))
INGRESS = Network(id="ing", spec=NetworkSpec(name="ingress", ingress=True))
SANDBOX = Sandbox(
    "task1",
    (
        Attachment(FRONT, Endpoint(id="e1", addresses=("10.0.0.5",))),
        Attachment(INGRESS, Endpoint(id="e2", addresses=("10.255.0.5",))),
    ),
)
REPLICATED = ServiceMode()
IMAGE = ImageConfig(
    entrypoint=("/entry",),
    cmd=("serve",),
    env=("PATH=/bin", "MODE=image", "GONE=1"),
    user="nobody",
    workdir="/srv",
    stop_signal="SIGQUIT",
    volumes=("/data", "/cache/"),
    labels={"from": "image"},
)


def made(
    spec: ContainerSpec,
    image: ImageConfig = IMAGE,
    mode: ServiceMode = REPLICATED,
    generic: tuple[GenericResource, ...] = (),
    node: NodeFacts = NODE,
) -> Container:
    slot = 0 if mode.kind.everywhere else 3
    task = Task(id="task1" + "x" * 20, service_id="web", slot=slot, node_id="n1", generic=generic)
    revision = Revision(id="r1", spec=ServiceSpec(name="web", task=TaskSpec(container=spec), mode=mode))
    resolver = build_resolver(SANDBOX, "/netns/task1", spec, NODE)
    return build_container(
        task, revision, node, LocalImage("i", ("/l",), image), ("10.0.0.5",), "/netns/task1", resolver
    )


@pytest.mark.parametrize(
    ("command", "args", "argv"),
    [
        ((), (), ("/entry", "serve")),
        ((), ("debug",), ("/entry", "debug")),
        (("/other",), (), ("/other",)),
        (("",), (), ("serve",)),
        (("",), ("debug",), ("debug",)),
        (("/other", "-x"), ("y",), ("/other", "-x", "y")),
    ],
)
def test_command_and_args_replace_entrypoint_and_cmd(
    command: tuple[str, ...], args: tuple[str, ...], argv: tuple[str, ...]
) -> None:
    assert made(ContainerSpec(command=command, args=args)).args == argv


def test_an_image_without_a_command_needs_one_in_the_spec() -> None:
    with pytest.raises(InvalidArgument, match="give the service a command"):
        made(ContainerSpec(image="empty:1"), ImageConfig())


def test_the_environment_is_the_images_then_the_specs_then_ours() -> None:
    env = dict(
        e.split("=", 1) for e in made(ContainerSpec(env=("MODE=spec", "GONE", "COVEY_NODE_NAME=fake"))).env
    )
    assert env == {
        "PATH": "/bin",
        "HOSTNAME": "task1xxxxxxx",
        "MODE": "spec",
        "COVEY_TASK_NAME": "web.3.task1xxxxxxxxxxxxxxxxxxxx",
        "COVEY_NODE_NAME": "host1",
        "COVEY_SERVICE_NAME": "web",
    }
    bare = made(ContainerSpec(), ImageConfig(cmd=("x",)), ServiceMode(kind=ServiceModeKind.GLOBAL))
    assert bare.env[0].startswith("PATH=/usr/local/sbin:")
    assert "COVEY_TASK_NAME=web.n1.task1xxxxxxxxxxxxxxxxxxxx" in bare.env


def test_generic_resources_are_in_the_environment() -> None:
    generic = (
        GenericResource("gpu", "UUID-1", 1),
        GenericResource("ssd", count=2),
        GenericResource("gpu", "UUID-2", 1),
    )
    env = made(ContainerSpec(env=("DOCKER_RESOURCE_GPU=mine",)), generic=generic).env
    assert "DOCKER_RESOURCE_GPU=UUID-1,UUID-2" in env
    assert "DOCKER_RESOURCE_SSD=2" in env
    assert sum(entry.startswith("DOCKER_RESOURCE_GPU=") for entry in env) == 1


def test_image_settings_apply_where_the_spec_has_none() -> None:
    container = made(ContainerSpec())
    assert (container.user, container.cwd, container.stop_signal) == ("nobody", "/srv", "SIGQUIT")
    assert container.labels["from"] == "image"
    container = made(ContainerSpec(user="7:8", workdir="/w", stop_signal="SIGINT", hostname="db"))
    assert (container.user, container.cwd, container.stop_signal, container.hostname) == (
        "7:8",
        "/w",
        "SIGINT",
        "db",
    )
    assert made(ContainerSpec(), ImageConfig(cmd=("x",))).cwd == "/"


def test_image_volumes_that_no_mount_covers_are_anonymous() -> None:
    mine = Mount(kind=MountKind.BIND, source="/host", target="/cache")
    assert made(ContainerSpec(mounts=(mine,))).mounts == (mine, Mount(kind=MountKind.VOLUME, target="/data"))


def test_hosts_has_the_own_name_and_the_users() -> None:
    text = hosts_file("web-1", ("10.0.0.5",), ("db:10.1.2.3", "10.9.9.9 a b", "v6:fe80::1"), NODE)
    assert text.splitlines()[-4:] == ["10.1.2.3\tdb", "10.9.9.9\ta b", "fe80::1\tv6", "10.0.0.5\tweb-1"]
    assert text.startswith("127.0.0.1\tlocalhost\n")
    assert hosts_file("web-1", (), (), NODE).endswith("127.0.1.1\tweb-1\n")


def test_host_gateway_is_the_node() -> None:
    extra = ("up:host-gateway", "host-gateway a b")
    lines = hosts_file("web-1", (), extra, NodeFacts(address="192.0.2.7")).splitlines()
    assert lines[-3:-1] == ["192.0.2.7\tup", "192.0.2.7\ta b"]
    with pytest.raises(InvalidArgument, match="give an IP address"):
        hosts_file("web-1", (), ("up:host-gateway",), NodeFacts())


@pytest.mark.parametrize("own", [("10.0.0.5", "fd00::a00:5"), ("fd00::5",)])
def test_hosts_has_the_own_name_in_each_family(own: tuple[str, ...]) -> None:
    expected = [f"{address}\tweb-1" for address in own]
    assert hosts_file("web-1", own, (), NODE).splitlines()[-len(own) :] == expected


def test_hosts_has_no_ipv6_addresses_on_a_host_without_ipv6() -> None:
    text = hosts_file("web-1", ("10.0.0.5", "fd00::a00:5"), (), NodeFacts(ipv6=False))
    assert text == "127.0.0.1\tlocalhost\n10.0.0.5\tweb-1\n"


def test_the_own_name_is_the_address_by_which_others_reach_the_container() -> None:
    front, ingress = SANDBOX.attachments
    bridge = ("172.29.0.2",)
    assert own_addresses(Sandbox("t", (ingress, front)), bridge) == ("10.0.0.5",)
    assert own_addresses(Sandbox("t", (ingress,)), bridge) == ("10.255.0.5",)
    assert own_addresses(Sandbox("t"), bridge) == bridge


@pytest.mark.parametrize("bad", ["", "nonsense", "db:999.1.1.1", "10.0.0.1", ":10.0.0.1", "10.0.0 db"])
def test_a_bad_host_is_refused_with_its_text(bad: str) -> None:
    with pytest.raises(InvalidArgument, match="host"):
        hosts_file("web-1", (), (bad,), NODE)


def test_names_come_from_the_overlays_then_the_nodes_servers_or_the_users() -> None:
    resolver = build_resolver(SANDBOX, "/netns/task1", ContainerSpec(), NODE)
    assert resolver.networks == (ResolverNetwork("net", "front"),)
    assert (resolver.upstreams, resolver.search, resolver.ndots) == (
        (Upstream("9.9.9.9"),),
        ("example.org",),
        None,
    )
    dns = DnsConfig(nameservers=("1.1.1.1",), search=("corp",), options=("ndots:2", "timeout:1"))
    resolver = build_resolver(SANDBOX, "/netns/task1", ContainerSpec(dns=dns), NODE)
    assert resolver.upstreams == (Upstream("1.1.1.1", from_node=False),)
    assert (resolver.search, resolver.ndots) == (("corp",), 2)
    inside = replace(FRONT, spec=replace(FRONT.spec, internal=True))
    within = Sandbox("task1", (Attachment(inside, Endpoint(addresses=("10.0.0.5",))),))
    assert build_resolver(within, "/netns/task1", ContainerSpec(), NODE).upstreams == ()
    assert (
        build_resolver(within, "/netns/task1", ContainerSpec(dns=dns), NODE).upstreams == resolver.upstreams
    )
    conf = made(ContainerSpec(dns=dns)).resolv_conf
    assert conf == "nameserver 127.0.0.11\nsearch corp\noptions timeout:1 ndots:2\n"


def test_what_is_pulled_is_pinned_to_its_digest() -> None:
    digest = "sha256:" + "a" * 64
    assert image_reference(ContainerSpec(image="web:1")) == "web:1"
    assert image_reference(ContainerSpec(image="web:1", image_digest=digest)) == f"web:1@{digest}"
    assert image_reference(ContainerSpec(image=f"web@{digest}", image_digest=digest)) == f"web@{digest}"


@pytest.mark.parametrize(
    ("spec", "word"),
    [
        (ContainerSpec(privileged=True), "privileged"),
        (ContainerSpec(pid_mode="host"), "host-pid"),
        (ContainerSpec(ipc_mode="host"), "host-ipc"),
        (ContainerSpec(devices=(Device("/dev/fuse"),)), "/dev/fuse"),
    ],
)
def test_the_node_refuses_what_it_does_not_allow_whatever_managers_say(
    spec: ContainerSpec, word: str
) -> None:
    others = tuple({"privileged", "host-pid", "host-ipc", "/dev/fuse"} - {word})
    with pytest.raises(FailedPrecondition, match=f'node host1 does not allow --.*; add "{word}" to allow'):
        made(spec, node=replace(NODE, allowed=others))
    assert made(spec, node=replace(NODE, allowed=(word,))).devices == spec.devices


def test_a_reserved_resource_is_passed_in_if_the_node_offers_it_by_a_cdi_name() -> None:
    named, plain = GenericResource("gpu", "a.com/gpu=0", 1), GenericResource("gpu", "UUID-1", 1)
    node = replace(NODE, generic=(named, plain))
    assert made(ContainerSpec(), generic=(named, plain), node=node).devices == (Device("a.com/gpu=0"),)
    with pytest.raises(FailedPrecondition, match=r"does not offer gpu=a\.com/gpu=0"):
        made(ContainerSpec(), generic=(named,))
