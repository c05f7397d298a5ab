"""Debian's etcd, started by a test on free loopback ports in a directory of its own."""

import asyncio
import datetime
import ipaddress
import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from covey.model.cluster.store_access import StoreAccess
from manager.store.log.etcd import EtcdLog, open_etcd
from manager.store.log.etcd.io.etcd_client import EtcdClient
from manager.store.log.log import LeaderStatus
from tests.support.processes.ports import free_port
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until

KEY = b"k" * 32


class Server:
    """One etcd process, the only member of its cluster unless `members` is given. Its data survives a kill."""

    def __init__(self, directory: Path, *options: str, tls: "Tls | None" = None) -> None:
        assert shutil.which("etcd"), "deploy/install.sh --dev installs etcd-server"
        self.directory = directory
        self.client, self.peer = free_port(), free_port()
        self.endpoint = f"127.0.0.1:{self.client}"
        self._options = options
        self._tls = tls
        self._process: subprocess.Popen[bytes] | None = None
        self.members: list[Server] = [self]

    @property
    def name(self) -> str:
        return f"t{self.peer}"

    def start(self) -> None:
        self.spawn()
        self.wait()

    def spawn(self) -> None:
        scheme = "https" if self._tls else "http"
        client, peer = f"{scheme}://{self.endpoint}", f"http://127.0.0.1:{self.peer}"
        arguments = ["etcd", "--name", self.name, "--data-dir", str(self.directory / "data")]
        arguments += ["--listen-client-urls", client, "--advertise-client-urls", client]
        arguments += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
        cluster = ",".join(f"{member.name}=http://127.0.0.1:{member.peer}" for member in self.members)
        arguments += ["--initial-cluster", cluster, "--logger", "zap", "--log-level", "error"]
        arguments += ["--bcrypt-cost", "4"]  # with the default, a busy machine checks no password in time
        if self._tls:
            arguments += ["--cert-file", str(self._tls.server[0]), "--key-file", str(self._tls.server[1])]
            arguments += ["--trusted-ca-file", str(self._tls.ca), "--client-cert-auth"]
        log = (self.directory / "etcd.log").open("ab")
        self._process = subprocess.Popen([*arguments, *self._options], stdout=log, stderr=log)
        log.close()

    def wait(self) -> None:
        wait_until("etcd to listen", self._listens)

    def _listens(self) -> bool:
        assert self._process is not None
        assert self._process.poll() is None, (self.directory / "etcd.log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.client)) == 0

    def kill(self) -> None:
        assert self._process is not None
        self._process.kill()
        self._process.wait()

    def pause(self) -> None:
        """Freeze the process, and wait until all its threads have stopped."""
        assert self._process is not None
        os.kill(self._process.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self._process.pid, os.WSTOPPED)

    def resume(self) -> None:
        assert self._process is not None
        os.kill(self._process.pid, signal.SIGCONT)

    def access(self, prefix: str = "/covey") -> StoreAccess:
        return StoreAccess(endpoints=(self.endpoint,), prefix=prefix, data_key=KEY)


@contextmanager
def copy_of(original: Server) -> Iterator[Server]:
    """Run a second etcd with the data that one has now, and with its cluster id."""
    original.pause()
    try:
        with running(data=original.directory / "data") as copy:
            original.resume()
            yield copy
    finally:
        original.resume()


@contextmanager
def running(*options: str, tls: "Tls | None" = None, data: Path | None = None) -> Iterator[Server]:
    """Run one until the end of a test; from a copy of `data`, if that is given."""
    with tempfile.TemporaryDirectory(prefix=f"{prefix()}-etcd-") as directory:
        server = Server(Path(directory), "--unsafe-no-fsync", *options, tls=tls)
        if data is not None:
            shutil.copytree(data, server.directory / "data")
        try:
            server.start()
            yield server
        finally:
            if server._process is not None and server._process.poll() is None:
                server.resume()
                server.kill()


@contextmanager
def three() -> Iterator[list[Server]]:
    """Run a cluster of three until the end of a test."""
    with tempfile.TemporaryDirectory(prefix=f"{prefix()}-etcd-") as directory:
        members = [Server(Path(directory) / str(n), "--unsafe-no-fsync") for n in range(3)]
        try:
            for member in members:
                member.directory.mkdir()
                member.members = members
                member.spawn()
            for member in members:
                member.wait()
            yield members
        finally:
            for member in members:
                if member._process is not None and member._process.poll() is None:
                    member.kill()


class Tls:
    """A certificate authority, and certificate files for a server and a client."""

    def __init__(self, directory: Path, client_name: str = "covey", address: str = "127.0.0.1") -> None:
        self._address = address
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "etcd test authority")])
        self.ca = directory / "ca.pem"
        authority = self._sign("etcd test authority", self._key, authority=True)
        self.ca.write_bytes(authority.public_bytes(serialization.Encoding.PEM))
        self.server = self._pair(directory, "server")
        self.client = self._pair(directory, client_name)

    def _pair(self, directory: Path, name: str) -> tuple[Path, Path]:
        key = ec.generate_private_key(ec.SECP256R1())
        certificate, private = directory / f"{name}.pem", directory / f"{name}-key.pem"
        certificate.write_bytes(self._sign(name, key).public_bytes(serialization.Encoding.PEM))
        private.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.PKCS8,
                serialization.NoEncryption(),
            )
        )
        return certificate, private

    def _sign(self, name: str, key: ec.EllipticCurvePrivateKey, authority: bool = False) -> x509.Certificate:
        now = datetime.datetime.now(datetime.UTC)
        local = x509.IPAddress(ipaddress.ip_address(self._address))
        return (
            x509.CertificateBuilder()
            .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(hours=1))
            .not_valid_after(now + datetime.timedelta(days=1))
            .add_extension(x509.BasicConstraints(ca=authority, path_length=None), critical=True)
            .add_extension(x509.SubjectAlternativeName([local]), critical=False)
            .sign(self._key, hashes.SHA256())
        )


def run(test: Awaitable[None]) -> None:
    """Run a test with a timeout of 90 s."""

    async def bounded() -> None:
        async with asyncio.timeout(90):
            await test

    asyncio.run(bounded())


async def second(access: StoreAccess, cluster_id: str, node: str = "n2") -> EtcdLog:
    """Open the log of a further manager."""
    return await open_etcd(access, cluster_id, node_id=node, address=f"{node}:2377")


async def until_lost(log: EtcdLog) -> None:
    """Wait until a manager has lost its leadership."""
    leader_status = log.leader_status
    async with asyncio.timeout(30):
        while leader_status.leads:
            leader_status = await log.leader_status_after(leader_status)


async def open_leading(access: StoreAccess, cluster_id: str = "c1", node: str = "n1") -> EtcdLog:
    """Open a log and wait until it leads."""
    log = await open_etcd(access, cluster_id, node_id=node, address=f"{node}:2377", bootstrap=True)
    try:
        await until_leads(log)
    except BaseException:
        await log.close()
        raise
    return log


async def until_leads(log: EtcdLog) -> LeaderStatus:
    leader_status = log.leader_status
    async with asyncio.timeout(30):
        while not leader_status.leads:
            leader_status = await log.leader_status_after(leader_status)
    return leader_status


async def keys_of(access: StoreAccess) -> dict[bytes, bytes]:
    """Return all keys in an etcd."""
    etcd = EtcdClient(access)
    try:
        found = await etcd.range(etcd.rpc.RangeRequest(key=b"\0", range_end=b"\0"))
        return {kv.key: kv.value for kv in found.kvs}
    finally:
        await etcd.close()


async def make_users(access: StoreAccess) -> None:
    """Turn logins on, for root and for the user `covey` with the password `pass word`."""
    etcd = EtcdClient(access)
    rpc = etcd.rpc

    async def call(method: str, request: Any) -> None:
        await etcd.call("Auth", method, request)

    for user, password in (("root", "r"), ("covey", "pass word")):
        await call("UserAdd", rpc.AuthUserAddRequest(name=user, password=password))
    for role in ("root", "covey"):
        await call("RoleAdd", rpc.AuthRoleAddRequest(name=role))
        await call("UserGrantRole", rpc.AuthUserGrantRoleRequest(user=role, role=role))
    permission = rpc.Permission(permType=rpc.Permission.READWRITE, key=b"/covey/", range_end=b"/covey0")
    await call("RoleGrantPermission", rpc.AuthRoleGrantPermissionRequest(name="covey", perm=permission))
    await call("AuthEnable", rpc.AuthEnableRequest())
    await etcd.close()
