"""The text of a container's /etc/hosts and /etc/resolv.conf, and the settings of its DNS resolver."""

from collections.abc import Iterable
from ipaddress import ip_address

from msgspec import Struct
from msgspec.structs import replace

from agent.dns.feed import OwnNames, Resolver, ResolverNetwork, Upstream
from agent.dns.resolv_conf import ndots_of, options_of, search_of, upstreams_of
from agent.network.desired.task import uses_gateway
from agent.network.firewall import Family, family_of
from agent.network.networks import Sandbox
from covey.errors import InvalidArgument
from covey.ids import SHORT_LENGTH
from covey.model.address import HOST_GATEWAY
from covey.model.objects import Revision
from covey.model.one_offs import follows_docker
from covey.model.specs import ContainerSpec, DnsConfig, GenericResource, LogConfig
from covey.model.states import ServiceModeKind

_LOCAL = "127.0.0.1\tlocalhost\n"
_LOCAL_IPV6 = """\
::1\tlocalhost ip6-localhost ip6-loopback
fe00::\tip6-localnet
ff00::\tip6-mcastprefix
ff02::1\tip6-allnodes
ff02::2\tip6-allrouters
"""
_NO_ADDRESS = "127.0.1.1"  # what Debian uses for the name of a host without a fixed address


class NodeFacts(Struct, frozen=True):
    """What containers need to know of their node: its id and name, resolver settings, and whether it has IPv6.

    `address` is where others reach it. `allowed` and `generic` are what its own settings allow and offer to tasks.
    `log` is its default for their logs.
    """

    node_id: str = ""
    name: str = ""
    upstreams: tuple[Upstream, ...] = ()
    search: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    ipv6: bool = True
    address: str = ""
    allowed: tuple[str, ...] = ()
    generic: tuple[GenericResource, ...] = ()
    log: LogConfig = LogConfig()

    def with_resolv_conf(self, text: str) -> "NodeFacts":
        """The same facts with the resolver settings in the text of a resolv.conf."""
        return replace(self, upstreams=upstreams_of(text), search=search_of(text), options=options_of(text))


def hostname_of(container_id: str, spec: ContainerSpec, node: NodeFacts | None = None) -> str:
    """The container's host name: the user's, or the first twelve characters of its id.

    Give the `node` for a container that shares the node's network: it has the node's name then, as with Docker.
    """
    return spec.hostname or (node.name if node is not None else "") or container_id[:12]


def own_addresses(sandbox: Sandbox, gateway_addresses: tuple[str, ...]) -> tuple[str, ...]:
    """The addresses by which others reach a container, and to which a server binds that looks up its own name.

    They are those on its first network, as with Docker. A container without networks is reached by its published ports:
    those of the routing mesh lead to the ingress network, and those of the node (mode=host) to the gateway bridge.
    """
    attached = sorted(sandbox.attachments, key=lambda each: each.network.spec.ingress)
    return attached[0].endpoint.addresses if attached else gateway_addresses


def hosts_file(
    hostname: str,
    addresses: Iterable[str],
    extra: Iterable[str],
    node: NodeFacts,
) -> str:
    """The text of /etc/hosts: the loopback names, the user's lines, and the container's own name with its `addresses`.

    An extra line is `IP NAME...`, as in Swarm's API, or `NAME:IP`, as on Docker's command line. `host-gateway` as IP is
    the node's address. If the host has no IPv6, the container's IPv6 addresses are left out.
    """
    own = [each for each in addresses if each and (node.ipv6 or family_of(each) is Family.IPV4)]
    lines = [_extra_line(text, node.address) for text in extra]
    lines += [f"{address}\t{hostname}" for address in own or (_NO_ADDRESS,)]
    return _LOCAL + (_LOCAL_IPV6 if node.ipv6 else "") + "\n".join(lines) + "\n"


def around_node_hosts(hostname: str, extra: Iterable[str], node: NodeFacts) -> tuple[str, str]:
    """The least that a container needs before and after its node's /etc/hosts: the user's lines, and its own names."""
    before = "\n".join(_extra_line(text, node.address) for text in extra)
    return before, f"{_LOCAL}{node.address or _NO_ADDRESS}\t{hostname}"


def _extra_line(text: str, node_address: str) -> str:
    words = text.split()
    if len(words) == 1:
        name, _, address = text.partition(":")
        words = [address, name]
    if words[:1] == [HOST_GATEWAY]:
        if not node_address:
            raise InvalidArgument(
                f"host {text!r}: no interface of this node has its address; give an IP address"
            )
        words[0] = node_address
    try:
        ip_address(words[0] if words else "")
    except ValueError:
        raise InvalidArgument(f"host {text!r} is neither NAME:IP nor 'IP NAME'; give an address") from None
    if not all(words[1:]) or len(words) < 2:
        raise InvalidArgument(f"host {text!r} has no name; write NAME:IP")
    return f"{words[0]}\t{' '.join(words[1:])}"


def static_resolv_conf(spec: ContainerSpec, node: NodeFacts, *, shared: bool) -> str:
    """The text of /etc/resolv.conf for a container that does not use our DNS server.

    If the container has a `shared` network (the node's), it asks the user's name servers or the node's. Else it has no
    network, and the file names no server.
    """
    dns = spec.dns or DnsConfig()
    servers = dns.nameservers or tuple(each.address for each in node.upstreams)
    lines = [f"nameserver {server}" for server in servers] if shared else ["# this container has no network"]
    search = [domain for domain in dns.search or node.search if domain != "."]
    if shared and search:
        lines.append("search " + " ".join(search))
    if shared and (options := dns.options or node.options):
        lines.append("options " + " ".join(options))
    return "\n".join(lines) + "\n"


def build_resolver(sandbox: Sandbox, netns: str, spec: ContainerSpec, node: NodeFacts) -> Resolver:
    """The container's DNS resolver: its networks' names first, then the user's name servers or the node's.

    Names on the ingress network are not served, as with Docker. A container that cannot reach the outside does not get
    the node's name servers either, as DNS queries could carry data out.
    """
    dns = spec.dns
    upstreams = node.upstreams if uses_gateway(sandbox) else ()
    search = node.search
    options = node.options
    if dns is not None:
        if dns.nameservers:
            upstreams = tuple(Upstream(address, from_node=False) for address in dns.nameservers)
        search = dns.search or search
        options = dns.options or options
    overlays = [a.network for a in sandbox.attachments if not a.network.spec.ingress]
    return Resolver(
        task_id=sandbox.task_id,
        netns=netns,
        networks=tuple(ResolverNetwork(network.id, network.spec.name) for network in overlays),
        upstreams=upstreams,
        search=search,
        ndots=ndots_of(options),
        options=options,
    )


def with_own_names(resolver: Resolver, sandbox: Sandbox, revision: Revision, node: NodeFacts) -> Resolver:
    """Let the names of a container resolve, inside it, to its own addresses, as with Docker.

    Those of a single container always do. Those of a service of one replica do until they lead to its task anyway.
    """
    spec = revision.spec
    is_alone = spec.mode.kind is ServiceModeKind.REPLICATED and spec.mode.replicas == 1 and not spec.one_off
    if not (is_alone or follows_docker(spec)):
        return resolver
    aliases = {each.target: each.aliases for each in spec.task.networks}
    names = (spec.name, revision.service_id[:SHORT_LENGTH])
    own = {
        each.network.id: OwnNames(
            revision.service_id,
            () if is_alone else (*names, *aliases.get(each.network.id, ())),
            tuple(a for a in each.endpoint.addresses if node.ipv6 or family_of(a) is Family.IPV4),
        )
        for each in sandbox.attachments
    }
    return replace(
        resolver, networks=tuple(replace(each, own=own[each.network_id]) for each in resolver.networks)
    )
