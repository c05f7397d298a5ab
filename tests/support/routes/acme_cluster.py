"""A dev cluster whose routes get certificates from pebble, with curl as the client.

The CA and its name server run in the namespace `outside`. Names resolve only to what a test has entered there.
"""

import json
import re
import stat
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from devcluster import namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.name_server import NameServer, run_name_server
from tests.support.routes.pebble import Pebble, run_pebble, running

HERE = address_of(OUTSIDE)
KEY_PEM = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----", re.DOTALL)


@dataclass
class Ca:
    """The CA that the cluster uses. `root` is that of what it issues."""

    dev: DevCluster
    pebble: Pebble
    name_server: subprocess.Popen[bytes]
    root: Path

    def point(self, host: str, address: str) -> None:
        for action in ("clear-a", "add-a"):
            record = json.dumps({"host": host, "addresses": [address]})
            done = fetch(self.dev, "-d", record, "-w", "%{http_code}", f"http://127.0.0.1:8055/{action}")
            assert done == "200"


def fetch(dev: DevCluster, *arguments: str) -> str:
    return dev.exec(OUTSIDE, "curl", "-q", "-sf", "--noproxy", "*", "--max-time", "10", *arguments)


@contextmanager
def running_ca(dev: DevCluster, folder: Path, lifetime_s: int) -> Iterator[Ca]:
    """Run a CA whose certificates last so many seconds."""
    prefix = namespaces.command(dev.paths.netns(OUTSIDE), ())
    with ExitStack() as stack:
        off = [f"-{each}=" for each in ("defaultIPv4", "defaultIPv6", "https01", "tlsalpn01")]
        on = ["-dns01=127.0.0.1:8053", "-management=127.0.0.1:8055", f"-http01={HERE}:80"]
        names = stack.enter_context(
            running([*prefix, "pebble-challtestsrv", *off, *on], folder / "names.log")
        )
        pebble = _start_pebble(dev, stack, folder, "127.0.0.1:8053", lifetime_s)
        yield Ca(dev, pebble, names, folder / "issuer.pem")


@contextmanager
def using_ca(dev: DevCluster, folder: Path, lifetime_s: int, node: str = "") -> Iterator[Ca]:
    """Run such a CA, and turn ACME on at the manager `node`."""
    with running_ca(dev, folder, lifetime_s) as ca:
        pebble = ca.pebble
        enable = ("route", "acme", "enable", "--directory", pebble.directory)
        assert "does not trust the CA's server" in dev.refused(*enable, "--agree-tos")
        assert "then add --agree-tos" in dev.refused(*enable, "--ca-file", str(pebble.ca_file))
        assert "ACME is off" in dev.covey("route", "acme", "show")
        dev.covey(
            *enable, "--ca-file", str(pebble.ca_file), "--agree-tos", "--email", "ops@shop.test", node=node
        )
        assert dev.rows("route", "acme", "show")[0]["directory"] == pebble.directory
        yield ca


def _start_pebble(
    dev: DevCluster, stack: ExitStack, folder: Path, name_server: str, lifetime_s: int
) -> Pebble:
    prefix = namespaces.command(dev.paths.netns(OUTSIDE), ())
    config = {"certificateValidityPeriod": lifetime_s, "managementListenAddress": f"{HERE}:9401"}
    pebble = stack.enter_context(
        run_pebble(folder, f"{HERE}:9400", name_server, prefix=prefix, variables={}, **config)
    )
    root = dev.until(
        "its root", lambda: fetch(dev, "--cacert", str(pebble.ca_file), f"https://{HERE}:9401/roots/0")
    )
    (folder / "issuer.pem").write_text(root)
    return pebble


@contextmanager
def using_dns(dev: DevCluster, folder: Path) -> Iterator[tuple[Pebble, NameServer]]:
    """Run a CA that finds no address for any name, and turn ACME on with the secret `zones` for acme.test."""
    prefix = namespaces.command(dev.paths.netns(OUTSIDE), ())
    with ExitStack() as stack:
        names = stack.enter_context(run_name_server(folder, HERE, 9500, prefix))
        pebble = _start_pebble(dev, stack, folder, names.address, 86_400)
        (folder / "zones").write_text(names.section("acme.test"))
        dev.covey("secret", "create", "zones", str(folder / "zones"))
        stack.callback(dev.covey, "secret", "rm", "zones")
        stack.callback(dev.until_none, "records", lambda: dev.rows("route", "acme", "show")[0]["dns_records"])
        stack.callback(dev.covey, "route", "acme", "disable")
        at_ca = ("--directory", pebble.directory, "--ca-file", str(pebble.ca_file), "--agree-tos")
        assert "Hosts in acme.test are validated by DNS" in dev.covey(
            "route", "acme", "enable", *at_ca, "--dns", "zones"
        )
        yield pebble, names


def create(dev: DevCluster, *hosts: str, image: str = "") -> None:
    dev.create("web", "--replicas", "3", *(f"--route={host}=80" for host in hosts), f"{image or dev.web}:1")


def served(dev: DevCluster, node: str, host: str, root: Path) -> x509.Certificate | None:
    """The certificate with which a node answers curl, if that trusts it and gets the service's page."""
    where = f"{host}:443:{address_of(node)}"
    text = fetch(dev, "--cacert", str(root), "--resolve", where, "-w", "%{certs}", f"https://{host}/")
    return x509.load_pem_x509_certificate(text.encode()) if "task=" in text else None


def until_all_serve(dev: DevCluster, host: str, root: Path, but: object = None) -> x509.Certificate:
    def the_same() -> x509.Certificate | None:
        first, *others = (served(dev, node, host, root) for node in dev.config.nodes)
        return first if first != but and all(each == first for each in others) else None

    found = dev.until(f"all nodes to serve {host} with one certificate", the_same)
    assert found is not None
    return found


def keys_on_disks(dev: DevCluster) -> tuple[list[object], bytearray]:
    """The public keys of all private keys in the nodes' files and logs, and the content of those files.

    Images are left out: those of other tests are large, and may have keys of their own.
    """
    stores = ("images", "blobs", "builds")
    images = [dev.paths.state(node) / store for node in dev.config.nodes for store in stores]
    paths = [
        path for node in dev.config.nodes for path in (*dev.paths.home(node).rglob("*"), dev.paths.log(node))
    ]
    content = bytearray()
    for path in (each for each in paths if not any(map(each.is_relative_to, images))):
        with suppress(FileNotFoundError):
            if stat.S_ISREG((found := path.lstat()).st_mode) and found.st_size:  # namespaces are empty files
                content += path.read_bytes()
    return [
        load_pem_private_key(bytes(each), None).public_key() for each in KEY_PEM.findall(content)
    ], content
