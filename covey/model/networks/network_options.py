"""Network drivers and their options, with the names that Docker uses for them."""

from collections.abc import Mapping

OVERLAY, MACVLAN, IPVLAN = "overlay", "macvlan", "ipvlan"
DRIVERS = (OVERLAY, MACVLAN, IPVLAN)
LAN_DRIVERS = (MACVLAN, IPVLAN)
"""Those that give tasks addresses on a LAN of the nodes: with MAC addresses of their own, or with that of their node."""

MTU = ("mtu", "com.docker.network.driver.mtu")
VNI = ("vni", "com.docker.network.driver.overlay.vxlanid_list")
ENCRYPTED = ("encrypted",)
PARENT = ("parent",)
MODE = ("mode", "macvlan_mode")
IPVLAN_MODE = ("ipvlan_mode",)
IPVLAN_FLAG = ("ipvlan_flag",)

KNOWN = {
    OVERLAY: (MTU, VNI, ENCRYPTED),
    MACVLAN: (MTU, PARENT, MODE),
    IPVLAN: (MTU, PARENT, IPVLAN_MODE, IPVLAN_FLAG),
}
"""By driver: what options it has, each under all its names."""

MODES = {"bridge": 4, "private": 1, "vepa": 2}
"""How tasks of one node on a macvlan network reach each other, with the kernel's numbers; the first is the default."""

IPVLAN_FLAGS = {"bridge": 0, "private": 1, "vepa": 2}
"""The same for ipvlan networks."""


def mtu(options: Mapping[str, str]) -> int:
    """Return the requested MTU, or 0."""
    return _number(options, MTU)


def vni(options: Mapping[str, str]) -> int:
    """Return the requested VNI, or 0."""
    return _number(options, VNI)


def encrypted(options: Mapping[str, str]) -> bool:
    """Return whether traffic between nodes on this network is encrypted."""
    return any(options.get(name, "false") != "false" for name in ENCRYPTED)


def parent(options: Mapping[str, str]) -> str:
    """Return the interface that a macvlan or ipvlan network uses on each node."""
    return _text(options, PARENT)


def mode(options: Mapping[str, str]) -> str:
    """Return the mode of a macvlan network, or the flag of an ipvlan network, which means the same."""
    return _text(options, (*MODE, *IPVLAN_FLAG)) or next(iter(MODES))


def _number(options: Mapping[str, str], names: tuple[str, ...]) -> int:
    text = _text(options, names)
    return int(text) if text.isascii() and text.isdecimal() else 0


def _text(options: Mapping[str, str], names: tuple[str, ...]) -> str:
    return next((options[name] for name in names if name in options), "")
