"""The guide's recipe for a LAN, on three hosts."""

import re
import shlex
import subprocess
import time
from pathlib import Path

import pytest

from tests.support.hosts.systemd_hosts import APT, BUILD_S, SCRIPTS, WEB, Host, Hosts
from tests.support.repository import ROOT
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
SHARED = "192.0.2.50"
VISIT = f"curl -qfsk -m 1 --resolve app.test:443:{SHARED} https://app.test/"


def the_holder(hosts: list[Host]) -> Host:
    def find() -> Host | None:
        found = [each for each in hosts if SHARED in each.run("ip -brief address show eth0")]
        return found[0] if len(found) == 1 else None

    holder = wait_until("one host with the address", find, 120)
    assert holder is not None
    return holder


def test_the_address_leaves_a_lost_host_and_one_that_serves_no_routes(hosts: Hosts, package: Path) -> None:
    guide = (ROOT / "docs/how-to/serve-https.md").read_text()
    (configuration,) = re.findall(
        r"```\n(global_defs.*?)```", guide.replace("app.example.com", "app.test"), re.S
    )
    debs = Path(
        subprocess.check_output([SCRIPTS / "debs.sh", "keepalived"], text=True, timeout=BUILD_S).strip()
    )
    every = hosts.cluster(package, managers=3)
    hosts.outside.run(f"covey service create --name web --mode global --route app.test=80 {WEB}")
    for each in every:
        each.run(f"mv {' '.join(map(each.upload, debs.glob('*.deb')))} /srv/debs/")
        each.run(f"cd /srv/debs; apt-ftparchive packages . >Packages; {APT} update")
        each.run(f"{APT} --no-install-recommends install keepalived curl")
        each.run(
            f"echo {shlex.quote(configuration)} >/etc/keepalived/keepalived.conf; systemctl restart keepalived"
        )
    hosts.outside.until(VISIT)

    first = the_holder(every)
    hosts.cable(first.number, "out")
    began_s = time.monotonic()
    hosts.outside.until(VISIT)
    print(f"the site answered again after {time.monotonic() - began_s:.1f} s")
    hosts.cable(first.number, "in")
    hosts.outside.until("test $(covey node ls | grep -c Ready) = 3")

    second = the_holder(every)
    hosts.outside.run(f"covey node update --routes deny {second.name}")
    second.until(f"! ip -brief address show eth0 | grep {SHARED}")
    hosts.outside.until(VISIT)
    assert SHARED not in hosts.outside.run("covey node inspect h1 h2 h3")
    assert [each.network_repairs() for each in every] == [[]] * 3
