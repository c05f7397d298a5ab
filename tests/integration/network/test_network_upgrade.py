"""The networks of a released agent are taken over by this one."""

import re
from pathlib import Path

import pytest

from tests.support.network_bed import PUBLISHED, ROOT, Bed, Host, run_in
from tests.support.network_traffic import ask_tcp, connect, greet, names_of
from tests.support.released import FIRST, LATEST, Release

pytestmark = pytest.mark.root

RULE = re.compile(r'comment "(covey [^"]+)" # handle (\d+)')


def rules(host: Host) -> dict[Path, set[tuple[str, str]]]:
    """The digest of each rule, and the number that it got when it was made, by namespace."""
    paths = [host.path]
    return {path: set(RULE.findall(run_in(path, "nft", "-a", "list", "ruleset"))) for path in paths}


@pytest.mark.parametrize("commit", [FIRST, LATEST], ids=lambda commit: commit[:7])
def test_an_upgrade_replaces_no_firewall_rule_and_ends_no_connection(
    scratch: Path, tmp_path: Path, commit: str
) -> None:
    release = Release(tmp_path / "released", commit)
    bed = Bed(scratch, hosts=2, ipv6=True)
    first = bed.hosts[0]
    try:
        for host in bed.hosts:
            host.code = release.folder
        bed.build()
        bed.populate("t1")
        before = rules(first)
        assert all(before.values())
        with connect(bed.outside, first.address, PUBLISHED) as opened:
            greet(opened)
            first.stop()
            first.code = ROOT
            first.start()
            first.reconcile()
            now = rules(first)
            assert {path for path, each in before.items() if not each <= now[path]} == set()
            opened.sendall(b"still there")
            assert opened.recv(100) == b"still there"
        assert names_of(ask_tcp(bed.outside, first.address, PUBLISHED, 4)) == {"t2": 2, "t3": 2}
        assert first.ask("audit") == ""
    finally:
        bed.close()
