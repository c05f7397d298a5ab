"""Debian's pebble as an ACME CA. It asks only the name server that it is given, so it reaches nothing but the test."""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.routes.host_certificates import example_root, host_certificate
from tests.support.waiting import wait_until

_SETTINGS = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}


@dataclass(frozen=True)
class Pebble:
    """A running CA. `ca_file` is the root of its server, not that of what it issues."""

    directory: str
    ca_file: Path
    log: Path

    @property
    def orders(self) -> int:
        return self.log.read_text().count("Added order ")

    @property
    def issued(self) -> int:
        return self.log.read_text().count("Issued certificate serial")


@contextmanager
def running(
    command: Sequence[str], log: Path, variables: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("w") as file:
        process = subprocess.Popen(command, stdout=file, stderr=file, env=os.environ | dict(variables or {}))
    with process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def run_pebble(
    folder: Path,
    address: str,
    name_server: str,
    *,
    prefix: Sequence[str] = (),
    variables: Mapping[str, str] | None = None,
    **config: object,
) -> Iterator[Pebble]:
    """Run a CA at `HOST:PORT`. `prefix` is a command that runs it in a namespace."""
    folder.mkdir(exist_ok=True)
    certificate, key = host_certificate(address.partition(":")[0])
    files = {"certificate": certificate, "privateKey": key, "root": example_root()[0]}
    for name, text in files.items():
        (folder / name).write_text(text)
    config |= {name: str(folder / name) for name in ("certificate", "privateKey")}
    (folder / "config").write_text(
        json.dumps({"pebble": {"listenAddress": address, "httpPort": 80, **config}})
    )
    command = [*prefix, "pebble", "-config", str(folder / "config"), "-dnsserver", name_server]
    pebble = Pebble(f"https://{address}/dir", folder / "root", folder / "log")
    with running(command, pebble.log, _SETTINGS | dict(variables or {})):
        ask = [
            *prefix,
            "curl",
            "-q",
            "-sf",
            "--noproxy",
            "*",
            "--cacert",
            str(pebble.ca_file),
            pebble.directory,
        ]
        wait_until(
            "pebble to answer",
            lambda: subprocess.run(ask, capture_output=True, check=True, timeout=30),
            details=pebble.log.read_text,
        )
        yield pebble
