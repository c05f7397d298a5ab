"""A copy of a sample's folder, the commands that a team runs in it, and the requests of its visitors."""

import http.client
import random
import re
import secrets
import shutil
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from devcluster.paths import CHECKOUT
from tests.apps import images
from tests.apps.app_cluster import AppCluster

SAMPLES = CHECKOUT / "deploy" / "stacks"
_FORM = "application/x-www-form-urlencoded"


class Sample:
    """Has stand-ins for all official images that the file names, and a random value for each of its secrets."""

    def __init__(self, dev: AppCluster, file: Path, folder: Path, host: str) -> None:
        self.dev, self.folder, self.host = dev, folder, host
        self.variables = dev.variables() | {"NO_COLOR": "1"}
        self.acknowledged_s = dict[str, float]()  # when, by the key of a write
        shutil.copytree(file.parent, folder, ignore=shutil.ignore_patterns("secrets", ".env"))
        (folder / "secrets").mkdir(mode=0o700)
        for name in re.findall(r"file: (secrets/\w+)", file.read_text()):
            (folder / name).write_text(f"{secrets.token_hex(24)}\n")
        for name in sorted(set(re.findall(r"image: ([^$\s]+)\s", file.read_text()))):
            short = name.rpartition("/")[2]  # a name with a registry's host would be pulled from there
            self.edit(file.name, name, short)
            images.load(dev, short, images.STAND_INS[name]())

    def covey(self, *arguments: str, exit_code: int = 0) -> str:
        """Run a command, and print and return all its output."""
        print(f"\n{time.strftime('%X')} $ covey {' '.join(arguments)}", flush=True)
        done = self.dev.attempt(arguments, self.variables, self.folder)
        output = done.stdout + done.stderr
        print(output, end="", flush=True)
        assert done.returncode == exit_code, f"{output}\n{self.dev.log_tails()}"
        return output

    def edit(self, file: str, old: str, new: str) -> None:
        text = (self.folder / file).read_text()
        assert old in text
        (self.folder / file).write_text(text.replace(old, new))

    def request(self, path: str, body: bytes | None = None, content_type: str = _FORM) -> bytes:
        """GET or POST once, from outside the cluster, through its route. Raises unless the status is 200."""
        with (
            self.dev.connect(443, 120) as plain,
            closing(http.client.HTTPConnection(self.host)) as connection,
        ):
            connection.sock = self._tls.wrap_socket(plain, server_hostname=self.host)
            connection.request("GET" if body is None else "POST", path, body, {"Content-Type": content_type})
            with connection.getresponse() as response:
                data = response.read()
        if response.status != 200:
            raise http.client.HTTPException(f"{time.strftime('%X')} {path}: {response.status} {data[:80]!r}")
        return data

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        return ssl.create_default_context(cadata=self.dev.root_certificate())


def warnings_in(output: str) -> list[str]:
    return re.findall(r"(?im)^.*\bwarning:.*", output)


@dataclass
class Traffic:
    """The visits during a block; complete once it has ended."""

    sent: list[Future[object]] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)


@contextmanager
def traffic(periods_s: dict[Callable[[], object], float], *, may_lose: bool = False) -> Iterator[Traffic]:
    """Begin each kind of visit at its mean period, whether or not earlier ones have ended. None is retried."""
    result, ended = Traffic(), threading.Event()

    def repeat(visit: Callable[[], object], period_s: float) -> None:
        while not ended.is_set():
            result.sent.append(visitors.submit(visit))
            # An exact beat can fall into step with round robin, and favour some replicas.
            ended.wait(period_s * random.uniform(0.1, 1.9))

    with ThreadPoolExecutor(32) as visitors, ThreadPoolExecutor(len(periods_s)) as clocks:
        for each in periods_s.items():
            clocks.submit(repeat, *each)
        try:
            yield result
        finally:
            ended.set()
    for each in result.sent:
        try:
            each.result()
        except (OSError, http.client.HTTPException) as error:
            result.lost.append(repr(error))
    print(f"lost {len(result.lost)} of {len(result.sent)} requests", flush=True)
    assert result.sent
    assert may_lose or not result.lost, "\n".join(result.lost)
