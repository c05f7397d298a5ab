"""Networks and endpoints for property tests, and the states of a node that are drawn from them."""

from ipaddress import ip_address

from hypothesis import strategies as st

from agent.network.desired import NetworkFacts, desired_namespaces
from agent.network.desired.facts import NetworkHostInfo
from agent.network.desired.gateway import choose
from agent.network.networks import Attachment, Sandbox
from agent.network.state import Netns
from covey.model.networks.addressing import addresses_of, number_of
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import Endpoint, Network, Subnet
from covey.model.specs import NetworkSpec, PortConfig
from covey.model.states import Affinity, EndpointMode, EndpointState, MeshMode, PublishMode


def spec_of(letter: str) -> NetworkSpec:
    if letter == "l":
        return NetworkSpec(name=letter, driver="macvlan", options={"parent": "eth7"})
    return NetworkSpec(name=letter, ingress=letter == "i", internal=letter == "c")


def subnets_of(place: int, letter: str) -> tuple[Subnet, ...]:
    """Ingress and `c` have both families, `b` has only IPv6, the others have IPv4."""
    ipv4, ipv6 = (
        Subnet(cidr=f"10.{place}.0.0/16", gateway=f"10.{place}.0.1"),
        Subnet(cidr=f"fd00:{place}::/64"),
    )
    return {"i": (ipv4, ipv6), "c": (ipv4, ipv6), "b": (ipv6,)}.get(letter, (ipv4,))


NETWORKS = [
    Network(id=letter * 25, spec=spec_of(letter), vni=4096 + place, subnets=subnets_of(place, letter))
    for place, letter in enumerate("iabcl", 1)
]


def addresses(place: int, number: int) -> tuple[str, ...]:
    return addresses_of(NETWORKS[place - 1].subnets, int(ip_address(f"10.{place}.0.{number}")))


def endpoint(place: int, number: int, task: str) -> Endpoint:
    own = addresses(place, number)
    network = NETWORKS[place - 1].id
    return Endpoint(
        f"e{place}-{number}", network_id=network, task_id=task, number=number_of(own[0]), addresses=own
    )


@st.composite
def sandboxes(draw: st.DrawFn) -> dict[str, Sandbox]:
    tasks = draw(st.lists(st.sampled_from(["t1", "t2", "t3"]), unique=True))
    found = {}
    for task in tasks:
        places = draw(st.lists(st.sampled_from([1, 2, 3, 4, 5]), unique=True))
        number = draw(st.integers(0, 1)) * 10 + int(task[1])
        attachments = tuple(Attachment(NETWORKS[each - 1], endpoint(each, number, task)) for each in places)
        host = (PortConfig(target_port=80, published_port=9000, publish_mode=PublishMode.HOST),)
        found[task] = Sandbox(task, attachments, host if draw(st.booleans()) else ())
    return found


def published_ports() -> st.SearchStrategy[PortConfig]:
    return st.builds(
        PortConfig,
        target_port=st.just(80),
        published_port=st.integers(8000, 8003),
        published_address=st.sampled_from(["", "127.0.0.1", "192.0.2.1", "::1"]),
        mesh=st.sampled_from(list(MeshMode)),
    )


@st.composite
def tables(draw: st.DrawFn) -> dict[str, NetworkTable]:
    found = {}
    for place in draw(st.lists(st.sampled_from([1, 2, 3, 4]), unique=True)):
        rows = []
        for number in draw(st.lists(st.integers(100, 104), unique=True)):
            far = endpoint(place, number, f"r{number}")
            node, vtep = draw(st.sampled_from([("n2", "192.0.2.2"), ("n3", "192.0.2.3")]))
            rows.append(
                EndpointRow(
                    endpoint_id=far.id,
                    number=far.number,
                    addresses=far.addresses,
                    node_id=node,
                    vtep=vtep,
                    state=draw(st.sampled_from(list(EndpointState))),
                    task_id=far.task_id,
                    service_id=draw(st.sampled_from(["s1", "s2"])),
                    keeps_client_address=draw(st.booleans()),
                )
            )
        if place == 1 and draw(st.booleans()):
            own = endpoint(1, draw(st.integers(1, 2)) + 200, "")
            numbered = {"number": own.number, "addresses": own.addresses}
            rows.append(EndpointRow("own", node_id="n1", vtep="192.0.2.1", **numbered))  # type: ignore[arg-type]
        services = [
            ServiceRow(
                service_id=service,
                name=service,
                virtual_ips=addresses(place, 250 + draw(st.integers(0, 1)) * 2 + int(service[1]))
                if place > 1
                else (),
                ports=(draw(published_ports()),),
                mode=draw(st.sampled_from(list(EndpointMode))),
                affinity=draw(st.sampled_from(list(Affinity))),
            )
            for service in draw(st.lists(st.sampled_from(["s1", "s2"]), unique=True))
        ]
        network = NETWORKS[place - 1].id
        found[network] = NetworkTable(network, endpoints=tuple(rows), services=tuple(services))
    return found


@st.composite
def wanted_states(draw: st.DrawFn) -> dict[str, Netns]:
    filters, keeps = draw(st.booleans()), draw(st.booleans())
    mtu = draw(st.sampled_from([1500, 9000]))
    interfaces = frozenset(draw(st.sampled_from([["eth7"], []])))
    host = NetworkHostInfo(
        "n1",
        "192.0.2.1",
        mtu,
        ipv6=draw(st.booleans()),
        has_br_netfilter=filters,
        keeps_client_address=keeps,
        interfaces=interfaces,
    )
    boxes = draw(sandboxes())
    gateway = choose([]).with_tasks(boxes.keys())
    known = draw(st.lists(st.sampled_from(NETWORKS), unique_by=lambda each: each.id))
    return desired_namespaces(
        NetworkFacts(host, gateway, {each.id: each for each in known}, draw(tables()), boxes)
    )
