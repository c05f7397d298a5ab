"""The networks of a released agent are taken over by this one."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.networks.network_bed import HOST_PORTS, PUBLISHED, ROOT, VIP, Bed, Host, run_in
from tests.support.networks.network_traffic import ask_tcp, connect, greet, names_of
from tests.support.releases.released import EACH_RELEASE, V0_2, Release

pytestmark = pytest.mark.root

RULE = re.compile(r'comment "(coveyd? [^"]+)" # handle (\d+)')


def rules(host: Host) -> list[tuple[str, str]]:
    """The rules that lead to the chains of published ports: each one's digest, and the number it got when it was made.

    A packet that passes while such a rule is replaced would not be translated.
    """
    listed = [
        run_in(host.path, "nft", "-a", "list", "chain", family, f"covey_{table}{end}", "prerouting")
        for table in ("mesh", "gateway")
        for family, end in (("ip", ""), ("ip6", "6"))
    ]
    return RULE.findall("".join(listed))


@pytest.mark.parametrize("commit", EACH_RELEASE)
def test_an_upgrade_migrates_the_firewall_and_ends_no_connection(
    scratch: Path, tmp_path: Path, commit: str
) -> None:
    release = Release(tmp_path / "released", commit)
    bed = Bed(scratch, hosts=2, ipv6=True)
    bed.closed = False  # as in every cluster that is upgraded
    first = bed.hosts[0]
    try:
        for host in bed.hosts:
            host.code = release.folder
        bed.build()
        bed.populate("t1")
        before = rules(first)
        assert len(before) == 4
        with connect(bed.outside, first.address, PUBLISHED) as opened:
            greet(opened)
            first.stop()
            first.code = ROOT
            first.start()
            first.reconcile()
            assert rules(first) == before
            opened.sendall(b"still there")
            assert opened.recv(100) == b"still there"
        assert names_of(ask_tcp(bed.outside, first.address, PUBLISHED, 4)) == {"t2": 2, "t3": 2}
        assert first.ask("audit") == ""
        saved = tmp_path / "nftables.conf"
        saved.write_text("flush ruleset\n" + run_in(first.path, "nft", "list", "ruleset"))
        run_in(first.path, "nft", "--check", "-f", str(saved))
    finally:
        bed.close()


@pytest.mark.campaign
def test_no_new_connection_fails_while_the_firewall_is_migrated(scratch: Path, tmp_path: Path) -> None:
    bed, upgraded = Bed(scratch, hosts=2, ipv6=True), threading.Event()
    bed.closed = False
    first = bed.hosts[0]

    def keep_asking(path: Path, to: str, port: int) -> int:
        asked = 0
        while not upgraded.is_set():
            with connect(path, to, port, timeout_s=30) as opened:
                greet(opened)
            asked += 1
        return asked

    try:
        release = Release(tmp_path / "released", V0_2)
        for host in bed.hosts:
            host.code = release.folder
        bed.build()
        bed.populate("t1")
        ways = [(first.task_path("t1"), VIP, 80), (bed.outside, first.address, HOST_PORTS[0].published_port)]
        ways += [(bed.outside, to, PUBLISHED) for to in (first.address, first.ipv6)]
        with ThreadPoolExecutor(len(ways)) as threads:
            asking = [threads.submit(keep_asking, *way) for way in ways]
            try:
                for host in bed.hosts:
                    host.stop()
                    host.code = ROOT
                    host.start()
                    host.reconcile()
            finally:
                upgraded.set()
        answered = [each.result() for each in asking]
        print(f"connections by each way: {answered}")
        assert all(answered)
    finally:
        bed.close()
