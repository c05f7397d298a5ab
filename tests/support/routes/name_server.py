"""Debian's PowerDNS as an authoritative server, which takes changes by RFC 2136 and by its HTTP API."""

import sqlite3
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.routes.pebble import running
from tests.support.waiting import wait_until

KEY = "c2VjcmV0LWtleS1vZi10aGUtdGVzdHMtMDEyMzQ1Njc="
TOKEN = "token-of-the-tests"
ZONES = ("shop.test", "other.test", "acme.test")
_SCHEMA = Path("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql")
_SETTINGS = """launch=gsqlite3 dnsupdate=yes allow-dnsupdate-from=0.0.0.0/0 api=yes webserver-allow-from=0.0.0.0/0
security-poll-suffix= cache-ttl=0 query-cache-ttl=0 negquery-cache-ttl=0 distributor-threads=1 disable-syslog=yes"""


@dataclass(frozen=True)
class NameServer:
    """It has `ZONES`. Its API is on the port after that of DNS."""

    host: str
    port: int
    database: Path

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"

    def sql(self, statement: str, *values: object) -> list[str]:
        with closing(sqlite3.connect(self.database, timeout=30)) as connection, connection:
            return [row[0] for row in connection.execute(statement, values)]

    def add(self, name: str, kind: str, content: str, ttl_s: int = 60) -> None:
        zone = next(number for number, each in enumerate(ZONES, 1) if name.endswith(each))
        self.sql(
            "insert into records (domain_id, name, type, content, ttl) values (?, ?, ?, ?, ?)",
            zone,
            name,
            kind,
            content,
            ttl_s,
        )

    def texts(self) -> list[str]:
        """All TXT records, read from the server's database."""
        return self.sql("select name || ' ' || content from records where type = 'TXT' order by 1")

    def addresses(self, name: str) -> list[str]:
        """The A and AAAA records of a name with their TTLs, read from the server's database."""
        found = "select content || ' ' || ttl from records where name = ? and type like 'A%' and not disabled"
        return self.sql(f"{found} order by 1", name)

    def section(self, zone: str, provider: str = "rfc2136", **keys: str) -> str:
        """A zone as the secret of `--dns` has it."""
        own = {
            "rfc2136": {"server": self.address, "key_name": "covey", "key_secret": KEY},
            "powerdns": {
                "pdns_server": f"http://{self.host}:{self.port + 1}",
                "auth_token": TOKEN,
                "delay": "0",
            },
        }.get(provider, {})
        every = {"provider": provider, "name_servers": self.address} | own | keys
        return f"[{zone}]\n" + "".join(f"{key} = {value}\n" for key, value in every.items())


@contextmanager
def run_name_server(folder: Path, host: str, port: int, prefix: Sequence[str] = ()) -> Iterator[NameServer]:
    """Run a server. `prefix` is a command that runs it in a namespace."""
    folder.mkdir(exist_ok=True)
    server = NameServer(host, port, folder / "zones.db")
    with closing(sqlite3.connect(server.database)) as connection:
        connection.executescript(f"pragma synchronous = off; {_SCHEMA.read_text()}")
    server.sql("insert into tsigkeys (name, algorithm, secret) values ('covey', 'hmac-sha256', ?)", KEY)
    for number, zone in enumerate(ZONES, 1):
        server.sql("insert into domains (id, name, type) values (?, ?, 'NATIVE')", number, zone)
        server.sql(
            "insert into domainmetadata (domain_id, kind, content) values (?, 'TSIG-ALLOW-DNSUPDATE', 'covey')",
            number,
        )
        server.add(zone, "SOA", f"ns.{zone} ops.{zone} 1 60 60 60 60")
    settings = [
        *_SETTINGS.split(),
        f"gsqlite3-database={server.database}",
        f"api-key={TOKEN}",
        "socket-dir=.",  # the whole path may be too long for a socket
    ]
    settings += [f"local-address={server.address}", f"webserver-address={host}", f"webserver-port={port + 1}"]
    (folder / "pdns.conf").write_text("\n".join(settings))
    with running(
        [*prefix, "env", "-C", str(folder), "/usr/sbin/pdns_server", f"--config-dir={folder}"],
        log := folder / "pdns.log",
    ):
        ask = [*prefix, "dig", "-r", f"@{host}", "-p", str(port), "+tcp", "+tries=1", ZONES[0], "SOA"]
        wait_until(
            "PowerDNS to answer",
            lambda: subprocess.run(ask, capture_output=True, check=True, timeout=30),
            details=log.read_text,
        )
        yield server
