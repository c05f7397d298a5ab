"""`covey cluster recover --to` with address records and data that has no backup; then with a worker that survives."""

import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.month.host_cluster import HostCluster
from tests.support.commands.pages import ROOT
from tests.support.hosts.systemd_hosts import OUTSIDE, TOOLS, WEB, Host, Hosts
from tests.support.routes.name_server import NameServer, run_name_server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
KEPT, FIXED = "other.test", "fixed.other.test"


@pytest.fixture(scope="module")
def names(hosts: Hosts, package: Path) -> Iterator[NameServer]:
    hosts.cluster(package)
    with run_name_server(hosts.folder / "pdns", OUTSIDE, 5300, hosts.outside.prefix) as server:
        (hosts.folder / "zones.ini").write_text(server.section(KEPT))
        storage = HostCluster(hosts, ROOT).backup_storage(hosts.folder)
        (hosts.folder / "restic.env").write_text(f"RESTIC_PASSWORD={secrets.token_hex(24)}\n{storage}")
        hosts.outside.run(f"""
            covey service create --name web --route http://{KEPT}=80 --route http://{FIXED}=80 {WEB}
            covey secret create zones zones.ini
            covey route dns enable --zones zones {KEPT}
            covey secret create backups restic.env
            covey backup destination backups
        """)
        yield server


def create(host: Host, name: str, options: str = "") -> None:
    host.run(f"covey service create --name {name} --mount source={name},target=/data {options} {TOOLS}")
    host.run(f"covey exec {name} sh -c 'echo saved >/data/note'")


def recover(hosts: Hosts, host: Host, package: Path, options: str, code: int) -> str:
    command = f"covey cluster recover --to root@{host.address} {options} restic.env"
    done = hosts.outside.attempt(f"{command} --package '{package}' 2>&1")
    print(f"\n$ {command}\n{done.stdout}", flush=True)
    assert done.returncode == code
    return done.stdout


def test_records_move_only_once_the_loss_is_confirmed(hosts: Hosts, names: NameServer, package: Path) -> None:
    create(hosts[1], "notes")
    create(hosts[1], "unsaved", "--backup none")
    create(hosts[1], "everywhere", "--mode global")
    hosts[1].run("covey backup run notes everywhere && covey backup run --cluster")
    (new,) = hosts.up(2)

    told = recover(hosts, new, package, "", 1)
    assert "covey service start --empty unsaved" in told.partition("\nSERVICE ")[2]
    for each in ("notes", "everywhere"):
        assert new.run(f"covey exec {each} cat /data/note") == "saved"
    assert names.addresses(KEPT) == [f"{hosts[1].address} 60"]

    hosts.cut(1)
    new.run("covey service start --empty unsaved")
    told = recover(hosts, new, package, "--old-server-gone", 0)
    assert f"point {FIXED} at {new.address}" in told
    wait_until("the records", lambda: names.addresses(KEPT) == [f"{new.address} 60"], 180)


@pytest.mark.usefixtures("names")
def test_a_worker_that_survives_keeps_its_newer_data(hosts: Hosts, package: Path) -> None:
    hosts[2].run("covey service rm everywhere unsaved")
    worker, new = hosts.up(3, 5)
    hosts.outside.run(f"covey -H ssh://root@192.0.2.2 node add --package '{package}' root@{worker.address}")
    create(hosts[2], "survivor", "--constraint node.hostname==h3")
    hosts[2].run("covey backup run notes survivor && covey backup run --cluster")
    hosts[2].run("covey exec survivor sh -c 'echo newer >/data/note'")
    hosts.cut(2)

    assert "Nothing has been heard from h2, h3" in recover(hosts, new, package, "--old-server-gone", 1)
    worker.run(f"covey join --token {new.run('covey join-token -q worker')} {new.address}")
    new.until("covey node ls | grep 'h3.*Ready'")
    assert "Nothing has been heard from h2." in recover(hosts, new, package, "--old-server-gone", 1)
    new.run("covey node rm --force h2")
    recover(hosts, new, package, "--old-server-gone", 0)
    assert new.run("covey exec survivor cat /data/note") == "newer"
    assert new.run("covey exec notes cat /data/note") == "saved"
