"""A project's folder becomes a volume, in a cluster that refuses risky changes."""

import os
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import RISK_REFUSAL, command_in, warnings

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
PROJECT = """
services:
  app:
    image: {image}
    command: sh -c "echo start >> /data/rows; exec idle"
    volumes: ["{source}:/data", "logs:/logs"]
    {more}
volumes: {{logs: {{}}{declared}}}
"""


def test_a_folder_becomes_a_volume(dev: DevCluster, quick_commands, tmp_path: Path) -> None:
    folder, file = tmp_path / "data", tmp_path / "compose.yaml"
    folder.mkdir()
    up, copy = ("compose", "-p", "notes", "-f", str(file), "up", "-d"), ("volume", "copy-folder", str(folder))

    def write(source: str, more: str = "") -> None:
        declared = "" if source == "./data" else f", {source}: {{}}"
        file.write_text(PROJECT.format(image=dev.tools, source=source, more=more, declared=declared))

    dev.covey("cluster", "update", "--risky-changes", "refuse")
    assert "is empty" in dev.refused(*copy, "notes_data", "--node", "m1")
    write("./data", 'x-backup: "@yearly keep-last=1"')
    said = warnings(dev, *up)
    assert f"covey volume copy-folder {folder} VOLUME" in said
    assert "make the first: covey backup run notes_app" in said
    assert "covey service stop notes_app" in dev.refused(*copy, "notes_data")

    dev.covey("service", "stop", "notes_app")
    assert "is not a folder" in dev.refused("volume", "copy-folder", "--node", "m1", str(file), "notes_data")
    assert "has data of its own" in dev.refused(*copy, "notes_logs")
    dev.covey(*copy, "notes_data")
    dev.covey("service", "start", "notes_app")
    dev.until("a second row", lambda: (folder / "rows").read_text().count("start") == 2)
    dev.covey("service", "stop", "notes_app")
    write("data", "x-backup: none")
    said = dev.refused(*up)
    assert (RISK_REFUSAL in said, f"{folder} notes_data)" in said) == (True, True)

    os.chown(folder / "rows", 999, 998)
    assert "warning" not in warnings(dev, *copy, "notes_data").lower()
    assert "will have" not in warnings(dev, *up)
    dev.until("a third row", lambda: dev.covey("exec", "notes_app", "cat", "/data/rows").count("start") == 3)
    assert dev.covey("exec", "notes_app", "stat", "-c", "%u:%g", "/data/rows").strip() == "999:998"
    assert (folder / "rows").read_text().count("start") == 2
    assert "notes_app" not in dev.covey("cluster", "status")


def test_a_folder_of_a_volume_gets_its_own(dev: DevCluster, quick_commands) -> None:
    dev.covey("cluster", "update", "--risky-changes", "refuse")
    script = "mkdir -p '/data/my media'; echo start >> '/data/my media/rows'; exec idle"
    dev.create("chat", "--mount", "source=chat,target=/data", dev.tools, "sh", "-c", script)
    change = ("service", "update", "--mount-add", "source=media,target=/data/my media", "chat")

    def has_rows(count: int) -> bool:
        return dev.covey("exec", "chat", "cat", "/data/my media/rows").count("start") == count

    said = dev.refused(*change)
    stop, copy = command_in(said, "service stop"), command_in(said, "volume copy-folder")
    assert "chat can write to chat:/my media" in dev.refused(*copy)
    dev.covey(*stop)
    dev.covey(*copy)
    dev.covey("service", "start", "chat")
    dev.until("a second row", lambda: has_rows(2))
    dev.covey(*stop)
    assert RISK_REFUSAL in dev.refused(*change)

    said = warnings(dev, "volume", "copy-folder", "chat:/my media", "media")
    assert "warning" not in said.lower()
    assert "will have" not in warnings(dev, *command_in(said, "service update"))
    assert "chat mounts the volume at /data/my media already" in warnings(dev, *copy)
    dev.covey("service", "start", "chat")
    dev.until("a third row", lambda: has_rows(3))
    assert "chat" not in dev.covey("cluster", "status")
