"""Makes the link between a member and the switch slow and lossy, in both directions.

The kernel's netem does it, at both ends of the cable. Where the kernel lacks netem, the packets make a detour
through vde's wirefilter, in the switch's namespace:

    eth0 == to-w1 -- via-w1 (a bridge) -- far-w1 (a tap) == wirefilter == near-w1 (a tap) -- br0

Packets are never reordered. The nodes use this machine's TCP congestion control. If that is BBR, loss hurts much less
than with cubic, which most hosts use.
"""

import shutil
from dataclasses import dataclass

from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io import netns
from covey.io.trees import remove_tree

from . import cgroups, members, namespaces
from .paths import FABRIC, ClusterPaths

_delay_max_ms = 10_000
_rate_min_bit_s = 10_000
_rate_max_bit_s = 10_000_000_000
_queue_ms = 200  # a link with a rate holds the packets of this time, and drops the rest, like a router
_packet_bytes = 1514
_start_timeout_s = 30.0


@dataclass(frozen=True, slots=True)
class SlowLink:
    """What a link does to the packets of each direction. They keep their order."""

    delay_ms: float = 0
    jitter_ms: float = 0  # the delay varies by up to this much, up and down
    loss_percent: float = 0
    rate_bit_s: int | None = None

    def __post_init__(self) -> None:
        if not 0 <= self.delay_ms <= _delay_max_ms:
            raise InvalidArgument(f"a delay of {self.delay_ms:g} ms: give 0 to {_delay_max_ms} ms")
        if not 0 <= self.jitter_ms <= self.delay_ms:
            raise InvalidArgument(
                f"a jitter of {self.jitter_ms:g} ms: give at most the delay, which is {self.delay_ms:g} ms"
            )
        if not 0 <= self.loss_percent <= 100:
            raise InvalidArgument(f"a loss of {self.loss_percent:g} %: give 0 to 100")
        if self.rate_bit_s is not None and not _rate_min_bit_s <= self.rate_bit_s <= _rate_max_bit_s:
            raise InvalidArgument(f"a rate of {self.rate_bit_s} bit/s: give 10kbit to 10gbit")


def percent(text: str) -> float:
    """Parse `2%` or `2`."""
    try:
        return float(text.removesuffix("%"))
    except ValueError:
        raise InvalidArgument(f"{text!r} is not a percentage: write 2% or 0.5%") from None


def slow_down(paths: ClusterPaths, member: str, link: SlowLink) -> None:
    """Give a member this link instead of its present one. Packets that are being delayed are lost."""
    if not netns.exists(paths.netns(member)):
        raise FailedPrecondition(f"{member} is off; boot it with `covey dev start {member}`")
    restore(paths, member)
    paths.home(_wire(member)).mkdir(parents=True)
    try:
        if _has_netem(paths):
            _add_netem(paths, member, link)
        else:
            _add_wirefilter(paths, member, link)
    except BaseException:
        restore(paths, member)
        raise


def is_slow(paths: ClusterPaths, member: str) -> bool:
    """Return whether the member's link was made slow."""
    return paths.home(_wire(member)).exists()


def restore(paths: ClusterPaths, member: str) -> None:
    """Undo `slow_down`, or the part of it that was done."""
    if not is_slow(paths, member):
        return
    there = _devices(paths)
    if f"to-{member}" in there:
        _batch(paths, FABRIC, "ip", f"link set to-{member} master br0")
        for where, device in _ends(member):
            if "netem" in _batch(paths, where, "tc", f"qdisc show dev {device}"):
                _batch(paths, where, "tc", f"qdisc del dev {device} root")
                _batch(paths, where, "ip", f"link set {device} gso_max_segs 65535")
    cgroups.kill(paths.cgroup(_wire(member)))
    cgroups.remove(paths.cgroup(_wire(member)))
    if detour := there.keys() & {f"near-{member}", f"far-{member}", f"via-{member}"}:
        _batch(paths, FABRIC, "ip", *(f"link del {device}" for device in detour))
    remove_tree(paths.home(_wire(member)))


def _has_netem(paths: ClusterPaths) -> bool:
    try:
        _batch(paths, FABRIC, "tc", "qdisc replace dev lo root netem", "qdisc del dev lo root")
    except Unavailable:
        return False
    return True


def _add_netem(paths: ClusterPaths, member: str, link: SlowLink) -> None:
    rate = link.rate_bit_s or _rate_max_bit_s  # without a rate, jitter would reorder packets
    packets = 10 + int(rate / 8 * (link.delay_ms + _queue_ms) / 1000 / _packet_bytes)
    options = f"delay {link.delay_ms:f}ms {link.jitter_ms:f}ms loss {link.loss_percent:f}% rate {rate}bit"
    for where, device in _ends(member):
        _batch(paths, where, "ip", f"link set {device} gso_max_segs 1")  # or it would drop 64 kB at once
        _batch(paths, where, "tc", f"qdisc add dev {device} root netem limit {packets} {options}")


def _add_wirefilter(paths: ClusterPaths, member: str, link: SlowLink) -> None:
    if not all(map(shutil.which, ("wirefilter", "dpipe", "vde_plug"))):
        raise FailedPrecondition(
            "this kernel has no netem, so slow links need wirefilter: `apt install vde-wirefilter vdeplug`"
        )
    wire, near, far, via = _wire(member), f"near-{member}", f"far-{member}", f"via-{member}"
    lines = [f"link add {via} up type bridge"]
    for tap, bridge in ((near, "br0"), (far, via)):
        lines += [f"tuntap add {tap} mode tap", f"link set {tap} master {bridge} up"]
    _batch(paths, FABRIC, "ip", *lines)
    if link.rate_bit_s:
        burst = max(2 * _packet_bytes, link.rate_bit_s // 8 // 250)
        tbf = f"root tbf rate {link.rate_bit_s}bit burst {burst} latency {_queue_ms}ms"
        _batch(paths, FABRIC, "tc", f"qdisc add dev {near} {tbf}", f"qdisc add dev {far} {tbf}")
    wirefilter = f"wirefilter -d {link.delay_ms:f}+{link.jitter_ms:f} -l {link.loss_percent:f}"
    program = f"dpipe vde_plug tap://{far} = {wirefilter} = vde_plug tap://{near}"
    # dpipe starts a process group, so it must not be the leader of a session.
    members.start(paths, wire, ["sh", "-c", f"{program} & wait"], paths.netns(FABRIC))
    members.wait_until(
        lambda: {(near, "UP"), (far, "UP")} <= _devices(paths).items(),
        f"wirefilter for {member}",
        _start_timeout_s,
        lambda: members.is_running(paths, wire),
    )
    _batch(paths, FABRIC, "ip", f"link set to-{member} master {via}")


def _wire(member: str) -> str:
    """Return the name of a slow link's directory and cgroup."""
    return f"link-{member}"


def _ends(member: str) -> list[tuple[str, str]]:
    """Return the namespace and the device of both ends of a member's cable."""
    return [(FABRIC, f"to-{member}"), (member, "eth0")]


def _devices(paths: ClusterPaths) -> dict[str, str]:
    """Return the devices of the switch with their states."""
    if not netns.exists(paths.netns(FABRIC)):
        return {}
    lines = namespaces.run(paths.netns(FABRIC), ["ip", "-brief", "link"]).splitlines()
    return {name.partition("@")[0]: state for name, state, *_ in map(str.split, lines)}


def _batch(paths: ClusterPaths, member: str, program: str, *lines: str) -> str:
    return namespaces.run(paths.netns(member), [program, "-batch", "-"], given="\n".join(lines) + "\n")
