"""The check for newer images, which asks only the dev cluster's own registry."""

import os
import re
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.images.loaded_images import move_tag
from tests.support.monitoring.inbox import notified
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]


def notes(dev: DevCluster) -> str:
    environment = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
    return warm_covey.run(["service", "ls"], environment, TIMEOUT_S).stderr


def test_a_moved_tag_is_told_once_and_the_printed_command_applies_it(dev: DevCluster, tmp_path: Path) -> None:
    tag, file = f"{dev.web}-moving:stable", tmp_path / "stack.yml"
    assert "Checks for newer images: off" in dev.covey("cluster", "update")
    move_tag(dev, tag, f"{dev.web}:1")
    dev.create("web", tag)
    digest = dev.call(lambda client: client.get_service("web")).revision.spec.task.container.image_digest
    file.write_text(f"services: {{pinned: {{image: '{tag}@{digest}'}}}}")
    dev.covey("stack", "deploy", "-c", str(file), "app")
    move_tag(dev, tag, f"{dev.web}:2")
    before = dev.running("web")
    with notified(dev, tmp_path) as inbox:
        assert "Checks for newer images: once a day" in dev.covey("cluster", "update", "--image-checks", "on")
        assert dev.until("the message", lambda: inbox.titles("POST")) == [f"{tag} has a newer image"]
    (command,) = re.findall("`covey (.*?)`", notes(dev))
    assert command in inbox.got("POST")[0]["message"]
    assert [row["name"] for row in dev.rows("service", "ls") if row["newer_image"]] == ["web"]
    assert "newer" not in dev.covey("cluster", "status")
    assert dev.running("web") == before
    dev.covey(*command.split())
    assert "VERSION=2" in dev.covey("exec", "web", "env")
    assert notes(dev) == ""
