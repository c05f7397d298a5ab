"""What happens now and then in a soak: rotations of keys, and faults. Each gets the number of the round."""

import os
import shutil
import signal
from collections.abc import Callable
from functools import partial

from devcluster import nodes, queries
from devcluster.fabric import Fabric
from tests.soak.shop import FAULTY, FAULTY_MANAGER, HOST, WAIT_S, Shop
from tests.support.clusters.elsewhere import Elsewhere
from tests.support.clusters.managers import MANAGERS
from tests.support.routes.acme_cluster import until_all_serve


def rotate_root(shop: Shop, _number: int) -> None:
    old = shop.covey("cluster", "ca")
    shop.covey("cluster", "ca", "--rotate")
    assert shop.covey("cluster", "ca") != old


def rotate_keys(shop: Shop, _number: int) -> None:
    for command in (("join-token", "worker"), ("join-token", "manager"), ("unlock-key",)):
        old = shop.covey(*command, "--quiet")
        assert shop.covey(*command, "--quiet", "--rotate") != old


def rotate_secrets(shop: Shop, number: int) -> None:
    shop.covey("secret", "update", "api-key", shop.write("api-key", str(number)))
    password = shop.write("new-password", f"the-password-of-round-{number}\n")
    shop.dev.until(
        "a new password of the backups", lambda: shop.covey("backup", "password", password), WAIT_S
    )


def rotate_route_certificate(shop: Shop, _number: int) -> None:
    old = until_all_serve(shop.dev, HOST, shop.ca.root)
    shop.covey("route", "renew", HOST)
    until_all_serve(shop.dev, HOST, shop.ca.root, but=old)


def rotate_client_certificate(shop: Shop, number: int) -> None:
    name = f"person{number}"
    listed = partial(Elsewhere(shop.dev, shop.folder).run, "covey", "service", "ls", certificate=name)
    shop.covey("cluster", "client-certificate", f"--directory={shop.folder / name}", name)
    try:
        assert "shop_web" in listed().stdout
    finally:
        shop.covey("cluster", "client-certificate", "--revoke", name)
    assert listed().returncode != 0
    shutil.rmtree(shop.folder / name)


def crash_database(shop: Shop, _number: int) -> None:
    server = shop.database.server()
    os.kill(server.pid, signal.SIGKILL)
    shop.dev.until("its end", lambda: not server.lives)


def kill_processes(shop: Shop, _number: int) -> None:
    for role in ("dns", "gateway", "agent"):
        nodes.kill_process(shop.dev.paths, FAULTY, role)


def kill_manager(shop: Shop, _number: int) -> None:
    nodes.kill_process(shop.dev.paths, FAULTY_MANAGER, "manager")


def _until_down(shop: Shop) -> None:
    others = set(shop.dev.config.nodes) - {FAULTY}
    shop.dev.until(f"{FAULTY} to be down", lambda: queries.ready(shop.dev.paths) == others, WAIT_S)


def cut_link(shop: Shop, _number: int) -> None:
    Fabric(shop.dev.paths).cut(FAULTY)
    try:
        _until_down(shop)
    finally:
        shop.dev.power_on()


def lose_power(shop: Shop, _number: int) -> None:
    nodes.power_loss(shop.dev.paths, FAULTY)
    try:
        _until_down(shop)
    finally:
        shop.dev.power_on()


def freeze_leader(shop: Shop, _number: int) -> None:
    """It loses the election, and lives on."""
    dev, leader = shop.dev, shop.dev.leader()
    other = next(node for node in MANAGERS if node != leader)
    nodes.pause(dev.paths, leader, "manager")
    try:
        dev.until("another leader", lambda: queries.leader(dev.paths, other) not in ("", leader), WAIT_S)
    finally:
        nodes.resume(dev.paths, leader)


EVENTS: dict[str, Callable[[Shop, int], None]] = {
    each.__name__: each
    for each in (
        *(rotate_root, rotate_keys, rotate_secrets, rotate_route_certificate, rotate_client_certificate),
        *(crash_database, kill_processes, kill_manager, cut_link, lose_power, freeze_leader),
    )
}
ELECTION = freeze_leader.__name__
NODE_FAILURES = (cut_link.__name__, lose_power.__name__)  # these take away tasks that serve requests
