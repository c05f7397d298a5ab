"""The samples of etcd and Redis Cluster, and a record of the writes that they have acknowledged."""

import http.client
import json
import secrets
import time
from base64 import b64decode, b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from tests.apps.app_cluster import AppCluster
from tests.apps.sample import SAMPLES, Sample, Traffic, traffic, warnings_in

_REQUEST_S = 20
_HANDOVERS_MAX = 3  # each member stops once


class Store(Sample):
    """A sample with its port published."""

    def __init__(self, dev: AppCluster, sample: str, folder: Path, name: str, port: int) -> None:
        super().__init__(dev, SAMPLES / sample / "stack.yml", folder / sample, "")
        self.name, self.service = name, f"{name}_{name}"
        self.port = 8000 + port // 1000  # dev clusters filter other ports
        self.acknowledged = list[str]()
        self.edit("stack.yml", "    healthcheck:", f'    ports: ["{self.port}:{port}"]\n    healthcheck:')

    def deploy(self) -> None:
        assert warnings_in(self.covey("stack", "deploy", "-c", "stack.yml", self.name)) == []

    def write(self) -> None:
        self.put(key := f"k{secrets.token_hex(8)}")
        self.acknowledged.append(key)

    def put(self, key: str) -> None:
        raise NotImplementedError

    def stored(self) -> set[str]:
        raise NotImplementedError

    def check_data(self) -> None:
        assert set(self.acknowledged) - self.stored() == set()
        print(f"{self.name} has all {len(self.acknowledged)} acknowledged writes")

    def until_written(self) -> None:
        wanted = len(self.acknowledged) + 10
        self.dev.until(f"writes to {self.name}", lambda: len(self.acknowledged) >= wanted)

    def on_each(self, *command: str) -> list[str]:
        return [self.dev.covey("exec", f"{self.service}.{slot}", *command) for slot in (1, 2, 3)]


class Etcd(Store):
    @contextmanager
    def writers(self, *, may_lose: bool) -> Iterator[Traffic]:
        """A leader that stops hands over first, and drops the writes of that moment. An election would cost more."""
        with traffic({self.write: 0.3}, may_lose=True) as writes:
            yield writes
        if not may_lose:
            assert all("etcdserver: request timed out" in each for each in writes.lost), writes.lost
            assert len(writes.lost) <= _HANDOVERS_MAX, writes.lost

    def put(self, key: str) -> None:
        self._call("put", key=key, value=key)

    def stored(self) -> set[str]:
        return {
            b64decode(each["value"]).decode() for each in self._call("range", key="k", range_end="l")["kvs"]
        }

    def _call(self, method: str, **fields: str) -> Any:
        body = json.dumps({name: b64encode(value.encode()).decode() for name, value in fields.items()})
        with (
            self.dev.connect(self.port, _REQUEST_S) as made,
            closing(http.client.HTTPConnection("etcd")) as connection,
        ):
            connection.sock = made
            connection.request("POST", f"/v3/kv/{method}", body)
            with connection.getresponse() as response:
                if response.status != 200:
                    raise http.client.HTTPException(f"{time.strftime('%X')} {response.read()!r}")
                return json.load(response)


class Redis(Store):
    def put(self, key: str) -> None:
        """A redirection names an overlay address, which is out of reach. But the next connection gets another member."""
        answer = b""
        for _ in range(9):
            with self.dev.connect(self.port, _REQUEST_S) as made, made.makefile("rb") as answers:
                made.sendall(f"SET {key} 1\r\n".encode())
                if not (answer := answers.readline()).startswith(b"-MOVED"):
                    break
        if answer != b"+OK\r\n":
            raise ConnectionError(answer)

    def stored(self) -> set[str]:
        def is_whole() -> bool:
            return all(
                each.count(" connected") == 3 and "fail" not in each
                for each in self.on_each("redis-cli", "cluster", "nodes")
            )

        self.dev.until("each member to reach all others", is_whole)
        return {key for each in self.on_each("redis-cli", "--scan") for key in each.split()}
