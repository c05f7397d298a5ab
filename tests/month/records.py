"""The address records that Covey keeps, and clients that find the hosts by them."""

import random
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager

import dns.message
import dns.query

from covey.io import netns
from tests.apps.app_cluster import connect_from
from tests.support.hosts.dns_site import AIM_S, BY_UPDATE
from tests.support.hosts.systemd_hosts import OUTSIDE, Hosts
from tests.support.hosts.visitors import STALL_S
from tests.support.routes.name_server import run_name_server


class Records:
    """Clients ask the caching resolver for one name, as if those of the applications were its CNAMEs."""

    def __init__(self, hosts: Hosts) -> None:
        self._namespace = hosts.namespace
        self._lost_s = 0.0
        self.stalled = 0
        self.unexcused = list[str]()

    def expect_loss(self) -> None:
        """Allow stalls for a while. At first, other hosts too lead to the lost host's tasks."""
        self._lost_s = time.time()

    def addresses(self) -> list[str]:
        with netns.socket_inside(self._namespace, socket.AF_INET, socket.SOCK_DGRAM) as made:
            made.setblocking(False)
            answer = dns.query.udp(dns.message.make_query(BY_UPDATE, "A"), OUTSIDE, 30, sock=made).answer
        return [each.address for records in answer for each in records]

    def connect(self, port: int, timeout_s: float) -> socket.socket:
        """Try the addresses in a random order. It is a stall if one fails, although a later one answers."""
        began_s, addresses, failed = time.time(), self.addresses(), list[str]()
        random.shuffle(addresses)
        for address in addresses[:-1]:
            try:
                made = connect_from(self._namespace, (address, port), STALL_S)
                break
            except OSError:
                failed.append(address)
        else:
            made = connect_from(self._namespace, (addresses[-1], port), STALL_S)
        self.stalled += bool(failed)
        if began_s > self._lost_s + AIM_S:
            self.unexcused += [f"{time.ctime(began_s)}: {each}:{port}" for each in failed]
        made.settimeout(timeout_s)
        return made


@contextmanager
def kept_records(hosts: Hosts) -> Iterator[Records]:
    """Run PowerDNS with a record for each of the three hosts, and hand the name over to Covey."""
    with run_name_server(hosts.folder / "pdns", OUTSIDE, 5300, hosts.outside.prefix) as server:
        for number in (1, 2, 3):
            server.add(BY_UPDATE, "A", hosts[number].address)
        (hosts.folder / "zones.ini").write_text(server.section("other.test"))
        hosts.outside.run("covey secret create zones zones.ini")
        print(hosts.outside.run(f"covey route dns enable --zones zones {BY_UPDATE} 2>&1"))
        yield Records(hosts)
