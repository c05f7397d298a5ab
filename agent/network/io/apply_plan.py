"""Applies a plan to the kernel, with as few round trips as the order of operations allows.

Consecutive operations in the same namespace are sent as one batch. Removing what is already gone is no error. If an
operation fails, `NetworkFault` has the operation and the kernel's reason. Those before it stay done: the next plan
continues from there.
"""

import errno
import logging
import os
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from pathlib import Path

from covey import limits
from covey.io import netns

from .. import ops
from ..networks import NetworkFault
from ..ops import NetworkOperation
from ..state import NODE, Link, LinkKind
from . import rtnetlink as rt
from . import sysctl
from .netlink import NetlinkFailure, NetlinkMessage
from .netns_channels import NetnsChannels
from .nftables.transactions import commit
from .port_reservations import port_owner

LINK_RETRY_MS = 20  # the kernel removes the links of a deleted namespace a moment later
LINK_RETRIES_MAX = 50
_UNNAMED = "covey_new"

_log = logging.getLogger(__name__)
_ALREADY_GONE = {
    ops.RemoveLink: {errno.ENODEV},
    ops.RemoveAddress: {errno.EADDRNOTAVAIL, errno.ENODEV, errno.ENXIO},
    ops.RemoveRoute: {errno.ESRCH, errno.ENODEV},
    ops.RemoveRoutingRule: {errno.ENOENT},
    ops.RemoveBridgeFdbEntry: {errno.ENOENT, errno.ENODEV},
    ops.RemoveVxlanFdbEntry: {errno.ENOENT, errno.ENODEV},
    ops.RemoveNeighbour: {errno.ENOENT, errno.ENODEV},
    ops.RemoveTable: {errno.ENOENT},
}
_SETTINGS = (ops.SetSysctl, ops.SetLinkSysctl, ops.SetLateSysctl)

# A closed connection whose last data is not acknowledged keeps its namespace, and with it the other ends of links, for
# more than a minute. When a namespace is removed, one retry is enough.
_REMOVED_NETNS_SYSCTLS = {"net/ipv4/tcp_orphan_retries": "1"}


def apply_plan(channels: NetnsChannels, steps: Iterable[NetworkOperation]) -> None:
    """Apply the operations in their order; raises `NetworkFault` at the first that fails."""
    for _, group in groupby(_numbered(steps), key=lambda each: each[0]):
        together = [step for _, step in group]
        if isinstance(together[0], ops.UNBATCHED):
            _apply_one(channels, together[0])
        elif isinstance(together[0], _SETTINGS):
            _settings(channels, together)
        else:
            _batch(channels, together)


def _numbered(steps: Iterable[NetworkOperation]) -> Iterator[tuple[int, NetworkOperation]]:
    """Give operations that can be sent as one batch the same number."""
    number, last = 0, ("", False)
    for step in steps:
        this = step.netns, isinstance(step, _SETTINGS)
        if isinstance(step, ops.UNBATCHED) or this != last:
            number += 1
        last = this
        yield number, step
        if isinstance(step, ops.UNBATCHED):
            number += 1


def _settings(channels: NetnsChannels, steps: Sequence[NetworkOperation]) -> None:
    values = {step.path: step.value for step in steps if isinstance(step, _SETTINGS)}
    try:
        sysctl.write(channels.path(steps[0].netns), values)
    except OSError as error:
        raise _fault(steps[0], str(error)) from error


def _apply_one(channels: NetnsChannels, step: NetworkOperation) -> None:
    try:
        match step:
            case ops.CreateNetns(name, user_namespace):
                path = channels.path(name)
                assert path is not None, "the node's own namespace is never made"
                _create_netns(path, user_namespace=user_namespace)
            case ops.RemoveNetns(name):
                path = channels.path(name)
                assert path is not None, "the node's own namespace is never removed"
                channels.forget(name)
                _shorten_retries(path)
                netns.delete(path)
            case ops.CreateLink(name, link, other):
                _create_link(channels, name, link, other)
            case ops.ReplaceTable() | ops.EditTable() | ops.RemoveTable():
                _check(commit(channels.netfilter(step.netns), step), [step])
            case _:
                raise AssertionError(f"{step} belongs in a batch")
    except OSError as error:
        raise _fault(step, str(error)) from error


def _create_netns(path: Path, *, user_namespace: bool) -> None:
    """Without the user namespace, the runtime refuses this one task. An error here could hold up all of them."""
    if user_namespace:
        try:
            return netns.create(path, user_namespace=True)
        except OSError as error:
            _log.warning("task %s: cannot make its user namespace: %s", path.name, error.strerror)
    return netns.create(path)


def _shorten_retries(path: Path) -> None:
    try:
        if netns.exists(path):
            sysctl.write(path, _REMOVED_NETNS_SYSCTLS)
    except OSError as error:  # then the removal only takes longer
        _log.warning(
            "the namespace %s may be removed late, if connections in it are not closed yet: %s",
            path.name,
            error,
        )


def _create_link(channels: NetnsChannels, name: str, link: Link, other: Link | None) -> None:
    """Create a link. If its name or VNI is taken, retry: the kernel may be about to remove what has it."""
    if name == NODE and not link.mac:
        # udev replaces an address that the kernel chose (MACAddressPolicy=persistent), which flushes the link's
        # neighbours. Any other will do, so plans do not compare it, and links of earlier releases stay as they are.
        link = replace(link, mac=f"06:{os.urandom(5).hex(':')}")
    for tries in range(LINK_RETRIES_MAX + 1):
        channels.forget_link(name, link.name)
        failures = _try_link(channels, name, link, other)
        if not failures:
            return
        failure = failures[0]
        if failure.number not in (errno.EEXIST, errno.EBUSY) or tries == LINK_RETRIES_MAX:
            detail, vni = str(failure), 0
            if failure.number == errno.EEXIST and link.vxlan is not None:
                vni = link.vxlan.vni
                detail = (
                    f"VNI {link.vxlan.vni} on UDP port {link.vxlan.port} is taken by another VXLAN device "
                    "of this host (Docker's?); remove that device, or create the network again with another VNI"
                )
            if failure.number == errno.EADDRINUSE and link.vxlan is not None:
                vni, detail = link.vxlan.vni, _port_taken(link.vxlan.port)
            if failure.number == errno.EBUSY and link.macvlan is not None:
                detail = (
                    f"interface {link.macvlan.parent} is already in use (in a bridge, or by "
                    "both macvlan and ipvlan?); choose another parent"
                )
            if failure.number == errno.EOPNOTSUPP and link.macvlan is not None:
                detail = f"this node's kernel has no {link.kind}; load its module, or constrain the service to others"
            raise _fault(ops.CreateLink(name, link, other), detail, vni)
        channels.rtnetlink(name).batch([rt.remove_link(link.name)])
        time.sleep(LINK_RETRY_MS / 1000)


def _port_taken(port: int) -> str:
    """An error that names who has the UDP port: a program, or a VXLAN device that does not share it."""
    program = port_owner("udp", port) or "a VXLAN device of another kind (Cilium's or Open vSwitch's?)"
    return (
        f"UDP port {port} of this host is taken by {program}, so overlay networks do not work here; stop that program, "
        "or create the cluster with another port (--data-path-port)"
    )


def _try_link(channels: NetnsChannels, name: str, link: Link, other: Link | None) -> list[NetlinkFailure]:
    if link.kind is LinkKind.BRIDGE:
        return channels.rtnetlink(name).batch([rt.bridge(link)])
    if link.kind is LinkKind.VXLAN:
        # created from the node's own namespace, where the UDP socket stays
        if name == NODE:
            failures = channels.rtnetlink(NODE).batch([rt.vxlan(link, None)])
        else:
            with channels.opened(name) as descriptor:
                failures = channels.rtnetlink(NODE).batch([rt.vxlan(link, descriptor)])
        if failures:
            return failures
        return channels.rtnetlink(name).batch([_set_link(channels, name, link)])
    if link.macvlan is not None:
        failures = _try_lan_link(channels, name, link, link.macvlan.parent)
        return failures or channels.rtnetlink(name).batch([_set_link(channels, name, link)])
    assert other is not None
    return _try_veth(channels, name, link, other)


def _try_veth(channels: NetnsChannels, name: str, link: Link, other: Link) -> list[NetlinkFailure]:
    """Create a veth pair whose ends have different indexes.

    With equal ones, the kernel sets IFF_RUNNING up to a second late, and a program that lists its interfaces when it
    starts misses this one. Such a pair is created again: this end keeps its index, and the other gets the next.
    """
    assert link.peer is not None, f"{link.name} is a veth without another end"
    channels.forget_link(*link.peer)
    with channels.opened(link.peer[0]) as descriptor:
        master = channels.index(name, link.master)
        if failures := channels.rtnetlink(name).batch([rt.veth(link, other, descriptor, master)]):
            return failures
        index = channels.index(name, link.name)
        if index != channels.index(*link.peer):
            return []
        channels.forget_link(*link.peer)
        again = rt.veth(link, other, descriptor, master, index=index)
        return channels.rtnetlink(name).batch([rt.remove_link(link.name), again])


def _try_lan_link(channels: NetnsChannels, name: str, link: Link, parent: str) -> list[NetlinkFailure]:
    """Create a macvlan or ipvlan device under another name, and rename it.

    Linux 6.12 looks for the name in the node's namespace, and refuses `eth0` if the node has such an interface.
    """
    channels.forget_link(NODE, parent)  # another interface may have its name by now
    channels.forget_link(name, _UNNAMED)
    channels.rtnetlink(name).batch([rt.remove_link(_UNNAMED)])  # of an attempt that was interrupted
    with channels.opened(name) as descriptor:
        request = rt.macvlan(replace(link, name=_UNNAMED), channels.index(NODE, parent), descriptor)
        failures = channels.rtnetlink(NODE).batch([request])
    return failures or channels.rtnetlink(name).batch([rt.rename(channels.index(name, _UNNAMED), link.name)])


def _batch(channels: NetnsChannels, steps: Sequence[NetworkOperation]) -> None:
    messages: list[NetlinkMessage] = []
    sent: list[NetworkOperation] = []
    for step in steps:
        try:
            messages.append(_message(channels, step))
            sent.append(step)
        except OSError as error:
            if error.errno not in _ALREADY_GONE.get(type(step), ()):
                raise _fault(step, str(error)) from error
    try:
        failures = channels.rtnetlink(steps[0].netns).batch(messages)
    except OSError as error:
        raise _fault(steps[0], str(error)) from error
    for step in steps:
        if isinstance(step, ops.RemoveLink):
            channels.forget_link(step.netns, step.name)
    _check(failures, sent)


def _check(failures: Sequence[NetlinkFailure], sent: Sequence[NetworkOperation]) -> None:
    for failure in failures:
        step = sent[max(0, min(failure.place, len(sent) - 1))]
        if isinstance(step, ops.AddRoutingRule | ops.AddRoute) and failure.number == errno.EEXIST:
            continue
        if failure.number not in _ALREADY_GONE.get(type(step), ()):
            raise _fault(step, str(failure))


def _message(channels: NetnsChannels, step: NetworkOperation) -> NetlinkMessage:
    match step:
        case ops.RemoveLink(_, link_name):
            return rt.remove_link(link_name)
        case ops.SetLink(name, link):
            return _set_link(channels, name, link)
        case ops.SetBridgePort(name, link_name, port):
            return rt.set_port(channels.index(name, link_name), port)
        case ops.AddAddress(name, address):
            return rt.address(address, channels.index(name, address.link))
        case ops.RemoveAddress(name, address):
            return rt.address(address, channels.index(name, address.link), remove=True)
        case ops.AddRoute(name, route):
            return rt.route(route, channels.index(name, route.link))
        case ops.RemoveRoute(name, route):
            return rt.route(route, channels.index(name, route.link), remove=True)
        case ops.AddRoutingRule(_, rule):
            return rt.routing_rule(rule)
        case ops.RemoveRoutingRule(_, rule):
            return rt.routing_rule(rule, remove=True)
        case ops.AddBridgeFdbEntry(name, link_name, mac):
            return rt.bridge_fdb_entry(channels.index(name, link_name), mac)
        case ops.RemoveBridgeFdbEntry(name, link_name, mac):
            return rt.bridge_fdb_entry(channels.index(name, link_name), mac, remove=True)
        case ops.SetVxlanFdbEntry(name, link_name, mac, vtep):
            return rt.vxlan_fdb_entry(channels.index(name, link_name), mac, vtep)
        case ops.RemoveVxlanFdbEntry(name, link_name, mac):
            return rt.remove_vxlan_fdb_entry(channels.index(name, link_name), mac)
        case ops.SetNeighbour(name, link_name, ip, mac):
            return rt.neighbour(channels.index(name, link_name), ip, mac)
        case ops.RemoveNeighbour(name, link_name, ip):
            return rt.remove_neighbour(channels.index(name, link_name), ip)
        case _:
            raise AssertionError(f"{step} does not go in a batch")


def _set_link(channels: NetnsChannels, name: str, link: Link) -> NetlinkMessage:
    master = None
    if link.kind is not LinkKind.LOOPBACK:
        master = channels.index(name, link.master) if link.master else 0
    return rt.set_link(link, channels.index(name, link.name), master)


def _fault(step: NetworkOperation, words: str, vni: int = 0) -> NetworkFault:
    where = step.netns or "the node's namespace"
    whole = str(step)[: limits.program_error_chars_max]  # a table can have a thousand targets, so it is cut
    return NetworkFault(f"{type(step).__name__} in {where} failed: {words}; it was {whole}", vni)
