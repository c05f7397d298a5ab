"""A site on test hosts under three names: two that Covey keeps at PowerDNS, and one with fixed records.

Clients ask the caching resolver of the hosts' network, which forwards these zones to PowerDNS.
"""

import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from tests.support.hosts import visitors
from tests.support.hosts.systemd_hosts import OUTSIDE, WEB, Hosts
from tests.support.routes.name_server import NameServer, run_name_server

BY_UPDATE, BY_API, FIXED = "other.test", "www.acme.test", "fixed.other.test"
KEPT = (BY_UPDATE, BY_API)
AIM_S = 120  # after a loss, no later request may be stalled


class Visit(NamedTuple):
    name: str
    client: str
    began: float
    outcome: str


@contextmanager
def dns_site(hosts: Hosts) -> Iterator[NameServer]:
    """Serve the names on all hosts. The kept ones begin with the first host alone, so the others are probed."""
    with run_name_server(hosts.folder / "pdns", OUTSIDE, 5300, hosts.outside.prefix) as server:
        for each in hosts:
            server.add(FIXED, "A", each.address)
            # Without ARP, a lost host drops packets silently, as one behind a router does.
            hosts.outside.run(
                f"ip neighbour replace {each.address} lladdr 02:00:00:00:00:{each.number:02x} dev switch"
            )
        for name in KEPT:
            server.add(name, "A", hosts[1].address, 70)
        (hosts.folder / "zones.ini").write_text(
            server.section("other.test") + server.section("acme.test", "powerdns")
        )
        routes = " ".join(f"--route http://{each}=80" for each in (*KEPT, FIXED))
        hosts.outside.run(f"covey service create --name web --mode global {routes} {WEB}")
        for each in hosts:
            hosts.outside.until(f"curl -qsf -m 5 -H 'Host: {FIXED}' http://{each.address}/")
        hosts.outside.run("covey secret create zones zones.ini")
        print(hosts.outside.run(f"covey route dns enable --zones zones {' '.join(KEPT)} 2>&1"))
        assert [server.addresses(name) for name in KEPT] == [[f"{each.address} 60" for each in hosts]] * 2
        yield server


@contextmanager
def visiting(hosts: Hosts) -> Iterator[list[Visit]]:
    """Run clients. The list is filled when the block ends."""
    found, log = list[Visit](), hosts.folder / "visits"
    argv = [*hosts.outside.prefix, sys.executable, "-P", visitors.__file__, *KEPT, FIXED]
    with log.open("w") as output, subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=output) as clients:
        yield found
    assert clients.returncode == 0
    found += [Visit(a, b, float(c), d) for a, b, c, d in map(str.split, log.read_text().splitlines())]


def stalls(title: str, visits: Sequence[Visit], since: float) -> Counter[str]:
    """Print the outcomes for each name and client, and return the numbers of stalled requests by name."""
    for name, client in sorted({each[:2] for each in visits}):
        own = [each for each in visits if each[:2] == (name, client)]
        last = max((each.began - since for each in own if each.outcome == "stalled"), default=0)
        print(
            f"{title}: {name} by {client}: {dict(Counter(e.outcome for e in own))}, the last stalled at {last:.0f} s"
        )
    return Counter(each.name for each in visits if each.outcome == "stalled")
