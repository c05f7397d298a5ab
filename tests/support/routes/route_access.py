"""Logins and client addresses, for tests of who may use a route."""

import subprocess
from base64 import b64encode
from dataclasses import replace as changed

from covey.model.routing.route_logins import login_digests
from devcluster import namespaces
from tests.support.networks.kernel_view import until_local
from tests.support.routes.proxy_bed import ProxyBed
from tests.support.routes.route_clients import RouteClient


def client_at(bed: ProxyBed, address: str) -> RouteClient:
    """A connection to an address of the namespace comes from that address."""
    command = ["ip", "address", "replace", address, "dev", "lo", *(["nodad"] if ":" in address else [])]
    subprocess.run(namespaces.command(bed.namespace, command), check=True)
    until_local(bed.namespace, address)
    return changed(bed.client, address=address)


def send_logins(bed: ProxyBed, **logins: str) -> None:
    digests = {name: " ".join(login_digests(name, text.encode())) for name, text in logins.items()}
    bed.set_certificates({"shop.test": bed.certificate("shop.test")}, "thumb", logins=digests)


def as_user(credentials: str, scheme: str = "Basic") -> dict[str, str]:
    return {"Authorization": f"{scheme} {b64encode(credentials.encode()).decode()}"}
