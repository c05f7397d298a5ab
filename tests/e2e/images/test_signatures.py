"""A node that demands signatures runs a signed image of the dev registry, and says why it runs no other."""

import pytest

from devcluster import namespaces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.images.loaded_images import load, remove_name
from tests.support.images.signing import signer

pytestmark = pytest.mark.root
ON_W1 = ("--constraint", "node.hostname==w1")
REFUSED = "is refused by this node's signature policy: "


def test_only_the_signed_image_runs(dev: DevCluster) -> None:
    settings = (dev.paths.home("w1") / "coveyd.toml").read_text()
    signed, unsigned, loaded = (
        f"{dev.paths.registry}/{each}:1" for each in ("signed/web", "demo/web", "signed/loaded")
    )
    dev.create("earlier", *ON_W1, unsigned)
    with signer() as keys:
        keys.copy(unsigned, signed, enter=namespaces.command(dev.paths.netns("w1"), []))
        keys.demand({dev.paths.registry: keys.signed_by})
        dev.restart_with("w1", f'{settings}signature-policy = "{keys.policy}"\n')
        digest = load(dev, loaded, "1")
        try:
            dev.create("web", *ON_W1, signed)
            running = {each.id for each in dev.running("web")}
            assert f"{REFUSED}A signature was required" in dev.refused(
                "service", "update", "--image", unsigned, "web"
            )
            assert f"{REFUSED}A signature was required" in dev.covey("service", "why", "web")
            assert {each.id for each in dev.running("web")} == running
            dev.covey("service", "create", "--detach", "--name", "loaded", *ON_W1, f"{loaded}@{digest}")
            dev.until(
                "the refusal", lambda: f"{REFUSED}it was loaded" in dev.covey("service", "why", "loaded")
            )
            assert REFUSED in dev.refused("run", "--rm", "--pull", "missing", *ON_W1, unsigned)
            assert dev.running("earlier")
        finally:
            dev.restart_with("w1", settings)
            dev.sweep()
            remove_name(dev, loaded)
