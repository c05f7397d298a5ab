"""A real SMTP server and a webhook, which write what they get to a file. They run in a process, in any namespace.

The webhook answers a path that has `/status/CODE` with that code, one that has `/hang` never, and one that has `/slow/N`
after N seconds. `/moved/CODE` redirects to another path, and `/slash/CODE` to itself with a last slash.
It refuses the topic `left`.

The SMTP server refuses recipients whose names begin with `left`, and makes those that begin with `slowN` wait.
"""

import asyncio
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from email import message_from_bytes, policy
from pathlib import Path
from typing import Any

from aiohttp import web
from aiosmtpd.smtp import SMTP

TOKEN = "t0ps3cret"
LOOPBACK = "127.0.0.1"
OPEN_PORTS = (8024, 8025)  # the switch of a dev cluster forwards them


@dataclass
class Receivers:
    host: str
    http_port: int
    smtp_port: int
    file: Path

    @property
    def hook(self) -> str:
        return f"json://{self.host}:{self.http_port}/{TOKEN}"

    @property
    def mail(self) -> str:
        return f"mailto://{self.host}:{self.smtp_port}?from=covey@example.test&to={TOKEN}@example.test"

    @property
    def heartbeat(self) -> str:
        return f"http://{self.host}:{self.http_port}/{TOKEN}"

    def got(self, way: str) -> list[dict[str, str]]:
        """List what has come by `POST` (the webhook), `GET` (the heartbeat) or `mail`."""
        return [each for each in map(json.loads, self.file.read_text().splitlines()) if each["way"] == way]

    def titles(self, way: str) -> list[str]:
        """List the titles, without the name of the cluster."""
        return [each["title"].partition(": ")[2] for each in self.got(way)]


@contextmanager
def receivers(
    folder: Path, host: str = LOOPBACK, inside: Callable[[list[str]], list[str]] = list
) -> Iterator[Receivers]:
    """Run both. `inside` turns a command into one that runs where `host` is."""
    file = folder / "received.jsonl"
    file.touch()
    with subprocess.Popen(
        inside([sys.executable, "-P", __file__, host, str(file)]), stdout=subprocess.PIPE
    ) as child:
        try:
            http_port, smtp_port = map(int, child.stdout.readline().split())
            yield Receivers(host, http_port, smtp_port, file)
        finally:
            child.kill()


async def _serve(host: str, file: Path) -> None:
    def keep(**fields: str) -> None:
        with file.open("a") as lines:
            lines.write(json.dumps(fields) + "\n")

    class Mailbox:
        async def handle_RCPT(self, server: Any, session: Any, envelope: Any, to: str, options: Any) -> str:  # noqa: N802
            if to.startswith("left"):
                return f"550 {to} is unknown"
            if slow := re.match(r"slow(\d+)", to):
                await asyncio.sleep(int(slow[1]))
            envelope.rcpt_tos.append(to)
            return "250 OK"

        async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:  # noqa: N802
            mail = message_from_bytes(envelope.content, policy=policy.default)
            text = mail.get_body(("plain",)).get_content()
            keep(way="mail", title=str(mail["Subject"]), message=text, to=",".join(envelope.rcpt_tos))
            return "250 OK"

    async def hook(request: web.BaseRequest) -> web.Response:
        if "/hang" in request.path:
            await asyncio.Event().wait()
        while "/drip" in request.path:  # its answer never ends, and no single read times out
            request.transport.write(b"H")
            await asyncio.sleep(0.2)
        if code := request.path.partition("/status/")[2]:
            return web.Response(status=int(code), text=f"no {request.path}")
        if moved := re.search(r"/(moved|slash)/(\d+)$", request.path):
            target = "/login" if moved[1] == "moved" else f"{request.path}/"
            return web.Response(status=int(moved[2]), headers={"Location": target})
        if seconds := request.path.partition("/slow/")[2]:
            await asyncio.sleep(int(seconds))
        posted = await request.json() if request.method == "POST" else {}
        if posted.get("topic") == "left":
            return web.Response(status=403)
        keep(
            way=request.method, login=request.headers.get("Authorization", ""), peer=request.remote, **posted
        )
        return web.Response()

    ports = (0, 0) if host == LOOPBACK else OPEN_PORTS
    loop = asyncio.get_running_loop()
    http = await loop.create_server(web.Server(hook), host, ports[0])
    smtp = await loop.create_server(lambda: SMTP(Mailbox(), hostname="mail.test"), host, ports[1])
    print(*(each.sockets[0].getsockname()[1] for each in (http, smtp)), flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1], Path(sys.argv[2])))
