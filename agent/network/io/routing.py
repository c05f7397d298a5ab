"""Reads whether this host forwards packets, and whether its owner has asked for that."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from .. import names
from ..desired.host import ALL_LINKS, HostRouting
from ..firewall import FAMILIES, Family
from ..state import FORWARDING, NODE
from . import dump, sysctl
from .netns_channels import NetnsChannels

# By falling precedence, as in sysctl.d(5). What is in /run comes from programs, such as Podman, and not from the owner.
_FOLDERS = ("etc/sysctl.d", "usr/local/lib/sysctl.d", "usr/lib/sysctl.d", "lib/sysctl.d")
_LAST_FILES = ("etc/sysctl.conf", "etc/ufw/sysctl.conf")
_ASSIGNMENT = re.compile(r"^[ \t]*-?(net[./][^\s=]+)[ \t]*=[ \t]*(\d+)", re.MULTILINE)
_OF_LINK = re.compile(r"net/ipv([46])/conf/([^/]+)/forwarding")
_SWAPPED = str.maketrans("./", "/.")
_LINK_NAME = re.compile(rf"[\w.-]{{1,{names.LINK_NAME_BYTES_MAX}}}", re.ASCII)


def sysctl_root() -> Path | None:
    """The root below which this process finds its sysctl files. They are only for the network namespace of init."""
    with suppress(PermissionError):  # a confined process may not look at init
        if not Path("/proc/1/ns/net").samefile("/proc/self/ns/net"):
            return None
    return Path("/")


def observe_routing(
    channels: NetnsChannels, data_address: str, root: Path | None, *, forward_other: bool
) -> HostRouting:
    """Read the kernel, and the sysctl files below `root`."""
    switches = sysctl.read(None, FORWARDING.values())
    asked = asked_forwarding(root) if root else frozenset[tuple[Family, str]]()
    bridges = dump.lan_bridges(channels.rtnetlink(NODE), data_address)
    return HostRouting(
        frozenset(family for family, path in FORWARDING.items() if switches.get(path, "0") != "0"),
        frozenset((each, ALL_LINKS) for each in FAMILIES) if forward_other else asked,
        tuple(sorted(each for each in bridges if not names.link_is_ours(NODE, each))),
    )


def asked_forwarding(root: Path) -> frozenset[tuple[Family, str]]:
    """The families and links for which the sysctl files turn forwarding on. The last assignment of a key counts."""
    is_on = dict[tuple[Family, str], bool]()
    for key, value in _assignments(root):
        if key == FORWARDING[Family.IPV4]:
            is_on[Family.IPV4, ALL_LINKS] = value != 0
        elif found := _OF_LINK.fullmatch(key):
            family, link = Family.IPV4 if found[1] == "4" else Family.IPV6, found[2].replace("*", ALL_LINKS)
            # For one link of IPv6, the key only says how that link treats routers.
            if link == ALL_LINKS or (family is Family.IPV4 and _LINK_NAME.fullmatch(link)):
                is_on[family, link] = value != 0
    return frozenset(key for key, on in is_on.items() if on)


def _assignments(root: Path) -> Iterator[tuple[str, int]]:
    """The numbers that the files assign, in order, with keys as paths."""
    by_name = {file.name: file for folder in reversed(_FOLDERS) for file in (root / folder).glob("*.conf")}
    for file in (*(by_name[name] for name in sorted(by_name)), *(root / each for each in _LAST_FILES)):
        if file.is_file():  # a link to /dev/null masks the others of its name
            for key, value in _ASSIGNMENT.findall(file.read_text(errors="replace")):
                yield key.translate(_SWAPPED) if key.startswith("net.") else key, int(value)
