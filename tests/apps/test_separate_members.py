"""The sample of NATS, whose members are separate services, along docs/how-to/run-clustered-software.md."""

import json
import re
import secrets
import time
from base64 import b64decode
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from tests.apps.app_cluster import DevAppCluster
from tests.apps.sample import SAMPLES, Sample, traffic, warnings_in

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

MEMBERS = ("nats1", "nats2", "nats3")
PORTS = (8001, 8002, 8003)
REQUEST_S = 3


class Nats(Sample):
    """The sample with each member's port published. Like NATS's own clients, it takes the next member if one is down."""

    def __init__(self, dev: DevAppCluster, folder: Path) -> None:
        dev.covey("network", "create", "backend")
        super().__init__(dev, SAMPLES / "nats" / "stack.yml", folder / "nats", "")
        self.acknowledged = list[tuple[int, str]]()
        self.written_s = list[float]()
        for name, port in zip(MEMBERS, PORTS, strict=True):
            self.edit("stack.yml", f"hostname: {name}\n", f'hostname: {name}\n    ports: ["{port}:4222"]\n')

    def deploy(self) -> None:
        assert warnings_in(self.covey("stack", "deploy", "-c", "stack.yml", "bus")) == []

    def ask(self, subject: str, body: str = "") -> Any:
        inbox = secrets.token_hex(8)
        request = (
            f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n'
        )
        for port in PORTS:
            is_sent = False
            try:
                with self.dev.connect(port, REQUEST_S) as made, made.makefile("rb") as lines:
                    if not lines.readline().startswith(b"INFO"):
                        continue
                    is_sent = True
                    made.sendall(request.encode())
                    if not any(line.startswith(b"MSG") for line in lines):
                        raise ConnectionResetError("the member has stopped")
                    answer = json.loads(lines.readline())
            except OSError:
                if is_sent:
                    raise
                continue
            if "error" in answer:
                raise ConnectionError(answer["error"])
            return answer
        raise ConnectionRefusedError("no member takes connections")

    def has_stream(self) -> bool:
        try:
            self.ask("$JS.API.STREAM.CREATE.orders", '{"name":"orders","num_replicas":3}')
        except OSError as error:  # until the leader knows all members
            print(error)
            return False
        return True

    def write(self) -> None:
        text = secrets.token_hex(8)
        self.acknowledged.append((self.ask("orders", text)["seq"], text))
        self.written_s.append(time.monotonic())

    def until_written(self) -> None:
        wanted = len(self.acknowledged) + 10
        self.dev.until("writes", lambda: len(self.acknowledged) >= wanted)

    def stored(self, number: int) -> str:
        return b64decode(
            self.ask("$JS.API.STREAM.MSG.GET.orders", f'{{"seq":{number}}}')["message"]["data"]
        ).decode()

    def times(self, member: str, text: str) -> list[str]:
        """When the tasks of a member logged this. All nodes have the same clock."""
        log = self.dev.attempt(
            ("service", "logs", "--raw", f"bus_{member}"), self.variables, self.folder
        ).stderr
        return sorted(re.findall(rf"(\d{{4}}/\S+ \S+) \[INF\] {text}", log))


def test_nats_accepts_writes_while_all_members_are_updated(dev: DevAppCluster, tmp_path: Path) -> None:
    nats = Nats(dev, tmp_path)
    nats.deploy()
    assert len({task.node for name in MEMBERS for task in dev.running(f"bus_{name}")}) == 3
    dev.until("the stream", nats.has_stream)
    with traffic({nats.write: 0.2}, may_lose=True) as writes:
        nats.until_written()
        nats.edit("stack.yml", "--jetstream", "--jetstream --connect_retries 5")
        nats.deploy()
        nats.until_written()
    pauses_s = sorted((after - before for before, after in pairwise(nats.written_s)), reverse=True)
    print(
        "the longest pauses between writes:", *(f"{each:.1f} s" for each in pauses_s[:4]), *set(writes.lost)
    )

    # Each member stops only when the one before it is back. So there is always a quorum.
    for first, second in pairwise(MEMBERS):
        assert nats.times(first, "Server is ready")[1] < nats.times(second, "Initiating Shutdown")[0]
    assert not [each for each in writes.lost if "no member" in each]
    assert [nats.stored(number) for number, _ in nats.acknowledged] == [text for _, text in nats.acknowledged]


def test_why_gives_the_remedy_for_listening_on_the_name_of_the_service(
    dev: DevAppCluster, tmp_path: Path
) -> None:
    """With two replicas: an only one can listen on that name, if it looks it up before it counts as running."""
    nats = Nats(dev, tmp_path)
    command = "--cluster_name bus --cluster nats://nats1:6222"
    file = f'services: {{nats1: {{image: "nats:2-alpine", command: "{command}", deploy: {{replicas: 2}}}}}}'
    (nats.folder / "stack.yml").write_text(file)
    remedy = "`hostname: nats1`"
    assert remedy in nats.covey("stack", "deploy", "-c", "stack.yml", "bus", exit_code=1)
    assert remedy in nats.covey("service", "why", "bus_nats1")
    nats.edit("stack.yml", "{image:", "{hostname: nats1, image:")
    nats.deploy()
