"""Which sysctl files ask a host to route."""

from pathlib import Path

import pytest

from agent.network.firewall import Family
from agent.network.io.routing import asked_forwarding

ON, OFF, IPV4 = "net.ipv4.ip_forward = 1\n", "net.ipv4.ip_forward=0\n", {(Family.IPV4, "all")}


@pytest.mark.parametrize(
    ("files", "asked"),
    [
        ({}, set()),
        ({"etc/sysctl.conf": f"#{ON}; {ON}"}, set()),
        ({"etc/sysctl.conf": ON}, IPV4),
        ({"etc/ufw/sysctl.conf": "net/ipv4/ip_forward=1"}, IPV4),
        ({"etc/sysctl.d/a.conf": " -net.ipv4.conf.*.forwarding = 1"}, IPV4),
        ({"etc/sysctl.d/a.conf.bak": ON}, set()),
        ({"usr/lib/sysctl.d/a.conf": ON, "etc/sysctl.d/a.conf": ""}, set()),
        ({"usr/lib/sysctl.d/b.conf": ON, "etc/sysctl.d/a.conf": OFF}, IPV4),
        ({"etc/sysctl.d/a.conf": ON, "usr/lib/sysctl.d/b.conf": OFF}, set()),
        ({"run/sysctl.d/10-netavark-podman0.conf": ON}, set()),
        ({"etc/sysctl.conf": "net.ipv6.conf.all.forwarding=1"}, {(Family.IPV6, "all")}),
        ({"etc/sysctl.conf": "net.ipv6.conf.eth0.forwarding=1"}, set()),
        ({"etc/sysctl.conf": "net.ipv4.conf.eth0/7.forwarding=1"}, {(Family.IPV4, "eth0.7")}),
    ],
)
def test_the_last_assignment_counts(tmp_path: Path, files: dict[str, str], asked: set[object]) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert asked_forwarding(tmp_path) == asked
