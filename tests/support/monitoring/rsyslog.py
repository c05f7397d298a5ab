"""Debian's rsyslog for one test: its own configuration, sockets and ports, and none of this machine's."""

import json
import socket
import subprocess
import time
from pathlib import Path

from covey.identity import create_request, new_key
from covey.identity.remote_certificates import sign_server
from tests.support.hosts.pki import HOUR_NS, Authority
from tests.support.processes.ports import free_port
from tests.support.waiting import wait_until

_FIELDS = ("msg", "app-name", "hostname", "syslogfacility-text", "syslogseverity-text", "inputname")


class Rsyslog:
    """It takes UDP, TCP and TLS on loopback, and datagrams on `socket`. `ca` has signed its certificate."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder
        self._child: subprocess.Popen[bytes] | None = None
        self.socket, self.ca, self.port, self.tls_port = (
            folder / "s",
            folder / "ca.pem",
            free_port(),
            free_port(),
        )
        authority, key = Authority(), new_key()
        signed = sign_server(
            authority.root, create_request(key), ["127.0.0.1"], "c" * 25, time.time_ns(), HOUR_NS
        )
        self.ca.write_bytes(authority.root.certificate_pem)
        (folder / "key.pem").write_bytes(key)
        (folder / "certificate.pem").write_bytes(signed)
        fields = ' constant(value=",") '.join(f'property(name="{each}" format="jsonf")' for each in _FIELDS)
        (folder / "rsyslog.conf").write_text(f"""
            global(workDirectory="{folder}" maxMessageSize="64k" processInternalMessages="on"
                defaultNetstreamDriverCAFile="{self.ca}" defaultNetstreamDriverKeyFile="{folder}/key.pem"
                defaultNetstreamDriverCertFile="{folder}/certificate.pem")
            module(load="imuxsock" SysSock.Use="off")
            module(load="imudp")
            module(load="imptcp")
            module(load="imtcp" StreamDriver.Name="ossl" StreamDriver.Mode="1" StreamDriver.AuthMode="anon")
            input(type="imuxsock" Socket="{self.socket}")
            input(type="imudp" address="127.0.0.1" port="{self.port}" rcvbufSize="8m")
            input(type="imptcp" address="127.0.0.1" port="{self.port}")
            input(type="imtcp" address="127.0.0.1" port="{self.tls_port}")
            template(name="json" type="list") {{ constant(value="{{") {fields} constant(value="}}\\n") }}
            action(type="omfile" file="{folder}/records" template="json")
        """)

    def start(self) -> None:
        before = self._starts()
        argv = ["rsyslogd", "-n", "-f", f"{self._folder}/rsyslog.conf", "-i", f"{self._folder}/pid"]
        self._child = subprocess.Popen(argv, stdin=subprocess.DEVNULL)
        wait_until("rsyslog to start", lambda: self._starts() > before, details=lambda: str(self._all()))

    def catch_up(self) -> None:
        """Wait until it has stored all that was sent to its socket."""
        before = len(self.texts("mark"))
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.sendto(b"<30>mark: here", str(self.socket))
        wait_until("rsyslog to catch up", lambda: len(self.texts("mark")) > before)

    def stop(self) -> None:
        if self._child is not None:
            self._child.terminate()
            self._child.wait(60)
            self._child = None

    def _starts(self) -> int:
        return sum(each["msg"].endswith("] start") for each in self._all() if each["inputname"] == "rsyslogd")

    def _all(self) -> list[dict[str, str]]:
        file = self._folder / "records"
        return [json.loads(line) for line in (file.read_bytes() if file.exists() else b"").split(b"\n")[:-1]]

    def records(self) -> list[dict[str, str]]:
        """What it has received, as it has parsed it."""
        return [each for each in self._all() if each["inputname"] != "rsyslogd"]

    def texts(self, tag: str) -> list[str]:
        return [each["msg"].removeprefix(" ") for each in self.records() if each["app-name"] == tag]
