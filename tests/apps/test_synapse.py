"""Synapse keeps events in memory. When its PostgreSQL goes back in time, it accepts no message until it is restarted."""

import http.client
import json
import os
import re
import secrets
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from devcluster import cluster, nodes
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.apps import images, synapse_image
from tests.apps.app_cluster import DevAppCluster
from tests.apps.sample import Sample
from tests.support.clusters.dev_cluster import remove_cluster
from tests.support.data import postgres_image
from tests.support.data.standbys import until_sent

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
STACK = """
name: chat
services:
  synapse:
    image: synapse:1
    depends_on: {db: {condition: service_healthy}}
    healthcheck: {test: curl -fs http://127.0.0.1:8008/health, interval: 2s, start_period: 5m}
    ports: ["8008:8008"]
    volumes: [files:/data]
    deploy: {placement: {constraints: [node.role==manager]}}
  db:
    image: postgres:17
    environment: {POSTGRES_USER: synapse, POSTGRES_PASSWORD: secret, POSTGRES_INITDB_ARGS: --encoding=UTF-8 --locale=C}
    healthcheck: {test: pg_isready -U synapse -h 127.0.0.1, interval: 2s, start_period: 5m}
    volumes: [rows:/var/lib/postgresql/data]
    deploy: {placement: {constraints: [node.role==worker]}}
    x-standby: 20s
    x-backup: "@yearly keep-last=1"
    x-backup-database: postgres
volumes: {files: {}, rows: {}}
"""


@pytest.fixture
def dev() -> Iterator[DevAppCluster]:
    made = DevAppCluster(ClusterPaths(f"a{os.getpid()}"), DevClusterConfig(1, 2, btrfs=("w1:2g", "w2:2g")))
    try:
        cluster.up(made.paths, made.config, lambda _step: None)
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(made.paths)


class Chat(Sample):
    """One user in one room."""

    def __init__(self, dev: DevAppCluster, folder: Path) -> None:
        (folder / "files").mkdir()
        (folder / "files/empty").touch()
        super().__init__(dev, folder / "files/empty", folder / "chat", "")
        (self.folder / "compose.yaml").write_text(STACK)
        (self.folder / "env").write_text(
            f"{dev.backup_storage(folder)}RESTIC_PASSWORD={secrets.token_hex()}\n"
        )
        images.load(dev, "synapse:1", synapse_image.image())
        images.load(dev, "postgres:17", postgres_image.like_official())
        self.covey("secret", "create", "backups", "env")
        self.covey("backup", "destination", "backups")
        self.covey("compose", "up", "-d")
        self.token = ""
        user = {"username": "user", "password": secrets.token_hex(), "auth": {"type": "m.login.dummy"}}
        self.token = self.call("POST", "register", user)["access_token"]
        self.room = self.call("POST", "createRoom", {})["room_id"]

    def call(self, method: str, path: str, body: object = None) -> Any:
        with closing(http.client.HTTPConnection("chat")) as connection:
            connection.sock = self.dev.connect(8008, 120)
            headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
            connection.request(
                method, f"/_matrix/client/v3/{path}", None if body is None else json.dumps(body), headers
            )
            with connection.getresponse() as response:
                data = response.read()
        if response.status != 200:
            raise http.client.HTTPException(f"{response.status} {data!r}")
        return json.loads(data)

    def send(self, *texts: str) -> None:
        """None is retried."""
        for text in texts:
            path = f"rooms/{self.room}/send/m.room.message/{secrets.token_hex(8)}"
            self.call("PUT", path, {"msgtype": "m.text", "body": text})

    def messages(self) -> list[str]:
        events = self.call("GET", f"rooms/{self.room}/messages?dir=f&limit=1000")["chunk"]
        return [each["content"]["body"] for each in events if each["type"] == "m.room.message"]

    def restore(self, *options: str) -> str:
        self.covey("service", "stop", "chat_db")
        return self.covey("backup", "restore", "--force", *options, "chat_db")


def test_messages_are_accepted_after_a_restore_and_after_a_switch(dev: DevAppCluster, tmp_path: Path) -> None:
    chat = Chat(dev, tmp_path)
    chat.send("saved")
    chat.covey("backup", "run", "chat_db")

    chat.send("lost", "lost")
    said = chat.restore("--no-restart")
    with pytest.raises(http.client.HTTPException, match="500"):
        chat.send(*["refused"] * 3)
    chat.covey(*re.findall(r"covey (service restart \w+)", said)[0].split())
    chat.send("lost", "lost")

    assert "chat_synapse is restarted" in chat.restore()
    chat.send("restored", "again")
    assert chat.messages() == ["saved", "restored", "again"]

    until_sent(dev, 300)
    node = dev.running("chat_db")[0].node
    chat.send("unsent", "unsent")
    nodes.power_loss(dev.paths, node)
    dev.until("the node to be down", lambda: dev.times_down(node))
    said = chat.covey("node", "recover", node)
    assert "Once chat_db serves, chat_synapse is restarted" in said
    chat.send("switched", "again")
    print(messages := chat.messages())
    assert [each for each in messages if each != "unsent"] == [
        "saved",
        "restored",
        "again",
        "switched",
        "again",
    ]
    assert "chat_synapse is restarted" in said.partition("leaves it alone")[2]
