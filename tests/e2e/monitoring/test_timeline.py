"""`covey service timeline` says where the time of a start and of an update went, and where a task is stuck."""

from typing import Any

import pytest

from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

START = ["created", "planned", "committed", "sent", "image", "network", "container", "released", "started"]
CHECK = ("--health-cmd", "true", "--health-interval", "300ms", "--network", "front")


def timelines(dev: DevCluster, target: str) -> list[dict[str, Any]]:
    return dev.rows("service", "timeline", target)


def names(steps: list[dict[str, Any]]) -> list[str]:
    return [step["step"] for step in steps]


@pytest.mark.usefixtures("quick_commands")
def test_a_start_an_update_and_a_missing_image(dev: DevCluster) -> None:
    dev.covey("network", "create", "front")
    dev.create("web", *CHECK, dev.web + ":1")
    dev.until(
        "the task to get connections", lambda: names(timelines(dev, "web")[0]["start"])[-1] == "balanced"
    )
    (first,) = timelines(dev, "web")
    assert names(first["start"]) == [*START, "healthy", "balanced"]
    assert all(step["done"] and step["took_ms"] >= 0 for step in first["start"])
    assert [step["slowest"] for step in first["start"]].count(True) == 1
    assert (first["author"], first["stop"]) == ("root on m1", [])

    dev.covey("service", "update", "--quiet", "--image", dev.web + ":2", "web")
    new, old = timelines(dev, "web")
    assert old["id"] == first["id"]
    assert any("web:1" in change and "web:2" in change for change in new["changes"])
    assert first["id"][:12] in new["start"][0]["detail"]
    assert names(old["start"]) == names(first["start"]), "what is known of a start is kept after the end"
    assert names(old["stop"]) == ["stopping", "drained", "stopped"]

    dev.covey(
        "service", "create", "--detach", "--name", "lost", "--restart-condition", "none", dev.web + ":none"
    )
    dev.until("the image to be missed", lambda: timelines(dev, "lost.1")[0]["state"] == "rejected")
    (lost,) = timelines(dev, "lost")
    last = lost["start"][-1]
    assert (last["step"], last["done"], lost["stop"][0]["step"]) == ("image", False, "stopped")
    assert "no such image" in last["detail"]
    assert "get image" in dev.covey("service", "timeline", lost["id"][:8])
