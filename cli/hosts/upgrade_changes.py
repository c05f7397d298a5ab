"""Lists the behaviour that an upgrade changes in a cluster, and how to keep the old one. Pure.

Each function in `_CHANGES` is one change, and yields it only if it applies. Its advice must work on the release that the
cluster still runs, or say that it is for afterwards: an older coveyd does not start with a setting that it does not know.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from covey import limits
from covey.derived.bindings import data_folders, is_separate
from covey.feature_level import OLDEST_LEVEL
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node
from covey.model.one_offs import follows_docker
from covey.model.quantity import first_few
from covey.model.specs import ClusterSpec, DataWait, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import PublishMode
from covey.model.volumes import writable_volumes
from covey.option import option_of

from .remote_host import RemoteHost
from .upgrade_networks import why_not_encrypted

CHANGED_IN = "0.9.0.dev0"
"""The first version with these changes."""
_LEVEL = 9


class BeforeUpgrade(NamedTuple):
    """A cluster, its nodes, those that are to be upgraded with their hosts, and its services and single containers."""

    cluster: Cluster
    nodes: Sequence[Node]
    hosts: Sequence[tuple[Node, RemoteHost]]
    specs: Sequence[ServiceSpec]
    stays_plain: bool = False

    @property
    def has_old_managers(self) -> bool:
        """Whether the managers have yet to make their changes."""
        return self.cluster.feature_level < _LEVEL

    @property
    def old_hosts(self) -> list[tuple[Node, RemoteHost]]:
        """The hosts that have yet to make theirs."""
        return [(node, remote) for node, remote in self.hosts if node.description.feature_level < _LEVEL]


class UpgradeChange(NamedTuple):
    """What changes, and what keeps the old behaviour."""

    what: str
    to_keep: str


def upgrade_changes(before: BeforeUpgrade) -> list[UpgradeChange]:
    """List the changes that apply."""
    return [each for change in _CHANGES for each in change(before)]


def changes_text(changes: Sequence[UpgradeChange]) -> str:
    """Return the list for people."""
    entries = (f"- {each.what}.\n  To keep the old behaviour, {each.to_keep}." for each in changes)
    return "\n".join(["This upgrade changes how the cluster behaves:", *entries])


def _choose(before: BeforeUpgrade, setting: str, flag: str) -> str:
    when = "before" if before.cluster.feature_level >= option_of(ClusterSpec, setting).since else "after"
    return f"run this {when} the upgrade: covey cluster update {flag}"


def _encryption(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    if before.cluster.spec.encrypt_networks is not None or before.stays_plain:
        return
    if len(before.nodes) == 1:
        what = "The traffic with nodes that join later is encrypted"
    elif reason := why_not_encrypted(before.nodes):
        what = f"Unless all nodes are in a VPN, the status reports that their traffic stays plain: {reason}"
    else:
        what = (
            "At the end, the traffic between nodes is encrypted, which pauses it for a moment, and costs throughput. "
            f"Open {limits.tunnel_port}/udp and {limits.tunnel_port + 1}/udp between all nodes, and in a host's own "
            f"firewall {before.cluster.spec.vxlan_port}/udp on the interfaces covey_t*. If all nodes are in a VPN, the "
            "traffic is confined to that instead"
        )
    yield UpgradeChange(what, "add --plain-networks to this command")


def _ingress(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    if before.cluster.spec.closed_ingress is None:
        yield UpgradeChange(
            "The ingress network is closed: there, tasks reach only those ports of each other that are open to everybody",
            _choose(before, "closed_ingress", "--ingress open"),
        )


def _confinement(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    if before.has_old_managers and before.cluster.spec.strict_confinement is None:
        yield UpgradeChange(
            "New containers and builds may not make the system calls that Docker refuses, which sandboxes such as "
            "Chromium's need. A service is confined from its next update, and a rollback undoes that",
            _choose(before, "strict_confinement", "--confinement legacy"),
        )


def _forwarding(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    at_risk = (
        node for node, each in before.old_hosts if each.own_links != "1" and not each.forwarding_setting
    )
    if names := list(map(node_name, at_risk)):
        yield UpgradeChange(
            f"Nodes stop routing between their other links, as a VPN server or a router does ({listed(names)})",
            "write `net.ipv4.ip_forward = 1` (for IPv6: `net.ipv6.conf.all.forwarding = 1`) into "
            "/etc/sysctl.d/90-forward.conf on such a host before the upgrade",
        )


def _metadata(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    names = defaultdict[str, list[str]](list)
    for node, remote in before.old_hosts:
        setting = remote.block_subnet_setting.replace(" ", "")
        if "=[]" in setting or "169.254.169.254" in setting:
            continue
        step = 'add "none" to `block-subnet` in' if setting else "add `block-subnet = []` to"
        is_known = not setting and node.description.feature_level >= OLDEST_LEVEL
        when = "before the upgrade" if is_known else "after the upgrade, and restart coveyd"
        names[f"{step} /etc/covey/coveyd.toml on such a host {when}"].append(node_name(node))
    for to_keep, hosts in names.items():
        yield UpgradeChange(
            f"Tasks cannot reach a cloud's metadata service, as programs with an instance role do ({listed(hosts)})",
            to_keep,
        )


def _container_ports(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    names = [
        spec.name
        for spec in before.specs
        if follows_docker(spec)
        and any(each.publish_mode is PublishMode.INGRESS for each in spec.endpoint.ports)
    ]
    if before.has_old_managers and names:
        yield UpgradeChange(
            "Containers of `docker run -p` and `docker compose` open their ports on their own node alone, once they "
            f"are created again ({listed(sorted(names))})",
            "replace them with services that publish these ports",
        )


def _deploys(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    stacks = sorted({stack_of(each.labels) for each in before.specs} - {""})
    if before.has_old_managers and stacks:
        yield UpgradeChange(
            f"The files of your stacks are read more strictly ({listed(stacks)}). If one has an unset variable in a "
            "command, a port, a mount or a credential, or a protecting key that would be ignored, its next deploy is "
            'refused. `restart: "no"` is honoured',
            "write ${NAME:-}, remove that key, or write `restart: always` in such a file; "
            "`covey stack deploy --plan` names what is refused",
        )


def _with_data(before: BeforeUpgrade) -> list[ServiceSpec]:
    return [
        each
        for each in before.specs
        if before.has_old_managers and (writable_volumes(each) or data_folders(each))
    ]


def _risks(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    if _with_data(before) and before.cluster.spec.refuse_risky_changes is None:
        yield UpgradeChange(
            "Changes that would take data from a task are refused without --accept-risk",
            _choose(before, "refuse_risky_changes", "--risky-changes warn"),
        )


def _data_waits(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    specs = (each for each in _with_data(before) if not (each.mode.kind.everywhere or each.one_off))
    names = sorted(e.name for e in specs if e.task.placement.data_wait_ns is None and not is_separate(e))
    if names and before.cluster.spec.data_wait in (None, DataWait()):
        yield UpgradeChange(
            "Tasks wait without a limit for the node with their volume or written folder, and new replicas share a "
            f"named volume ({first_few(names)})",
            "give such a service --data-wait, or --volume-sharing separate",
        )


def _backups(before: BeforeUpgrade) -> Iterator[UpgradeChange]:
    if before.has_old_managers and before.cluster.backups.secret_id and before.cluster.spec.backup is None:
        yield UpgradeChange(
            "The cluster's state and images are saved hourly, so the password of the backup destination also opens its "
            "keys and secrets",
            "run this after the upgrade: covey cluster update --backup none",
        )


_CHANGES: Sequence[Callable[[BeforeUpgrade], Iterator[UpgradeChange]]] = (
    _encryption,
    _ingress,
    _confinement,
    _forwarding,
    _metadata,
    _container_ports,
    _deploys,
    _risks,
    _data_waits,
    _backups,
)
