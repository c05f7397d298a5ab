"""Who calls the gateway, as the history of services names them: a task, a user of this host, or a person elsewhere.

The kernel tells the process at the other end of a unix socket (SO_PEERCRED, unix(7)). The cgroup of a container is named
for its task, so a process in one of them belongs to that task. People on other machines show a client certificate.
"""

# shell: asks the manager whether a certificate counts

import asyncio
import pwd
import socket
import ssl
import struct
from dataclasses import replace
from pathlib import Path

from msgspec import Struct

from covey.client.cluster import connect
from covey.client.host import Host, RemoteCaller
from covey.errors import PermissionDenied
from covey.ids import is_id
from covey.model.names import place_name
from covey.wire.method import Caller, Role

from .read_model import StateTables

_CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid


class GatewayCaller(Struct, frozen=True):
    """The other end of a connection: a name for it, and the names of its process's cgroups."""

    name: str = ""
    cgroups: frozenset[str] = frozenset()

    def user(self, tables: StateTables) -> str:
        """Return the task (`traefik.1`) in whose container the caller runs, or else the caller's own name."""
        for cgroup in self.cgroups:
            task = tables.task.get(cgroup)
            revision = tables.revision.get(task.revision_id) if task else None
            if task and revision:
                return f"{revision.spec.name}.{place_name(revision.spec.mode.kind, task)}"
        return self.name

    def is_unknown_task(self, tables: StateTables) -> bool:
        """Tell whether the caller may run in a task that the tables do not have yet."""
        return any(is_id(cgroup) and cgroup not in tables.task for cgroup in self.cgroups)


def find_caller(transport: asyncio.BaseTransport | None) -> GatewayCaller:
    """Return who is at the other end of a connection. Looking up a user may block: call it in a thread."""
    connection = transport.get_extra_info("socket") if transport else None
    if connection is None or connection.family != socket.AF_UNIX:
        return GatewayCaller()
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid, uid, _ = _CREDENTIALS.unpack(credentials)
    try:
        text = Path(f"/proc/{pid}/cgroup").read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        text = ""  # it has ended, and left the connection to another process
    return GatewayCaller(_user_name(uid), cgroup_names(text))


async def admit(host: Host, transport: asyncio.BaseTransport | None) -> tuple[Host, Caller]:
    """Return the caller, and the host that tells the manager for whom it is asked.

    Callers by TCP need a certificate. Raises `PermissionDenied` or `Unauthenticated`. The manager is asked each time:
    a certificate can be revoked while a connection is open.
    """
    tls = transport.get_extra_info("ssl_object") if transport else None
    if transport is None or tls is None:
        return host, Caller(Role.LOCAL)
    # Here, because they import cryptography, which only a gateway with a TLS port has loaded.
    from covey.identity.remote_certificates import read_operator
    from covey.wire.authentication import role_of_client

    operator = read_operator(ssl.DER_cert_to_PEM_cert(tls.getpeercert(binary_form=True)).encode())
    if operator is None:
        raise PermissionDenied(
            "this is the certificate of a node; use a client certificate: covey cluster client-certificate NAME"
        )
    found = replace(host, caller=RemoteCaller(operator.serial, transport.get_extra_info("peername")[0]))
    async with connect(found) as cluster:
        await cluster.cluster()
    role = role_of_client(operator.role, operator.is_pipeline)
    return found, Caller(role, serial=operator.serial, certificate=operator.name)


def cgroup_names(text: str) -> frozenset[str]:
    """Return the names in the paths of a /proc/PID/cgroup. systemd calls the cgroup of a container `covey-ID.scope`."""
    paths = (line.split(":", 2)[-1] for line in text.splitlines())
    return frozenset(
        part.removeprefix("covey-").removesuffix(".scope")
        for path in paths
        for part in path.split("/")
        if part
    )


def _user_name(uid: int) -> str:
    """Return `alice,uid=1000`; nothing for root, as for `covey`: the history names root of this host anyway."""
    if uid == 0:
        return ""
    try:
        return f"{pwd.getpwuid(uid).pw_name},uid={uid}"
    except KeyError:
        return f"uid={uid}"
