"""When the real buildah takes a base image from its store, and when from the registry."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from covey.builds.builder import Builder
from covey.builds.builder_process import Build
from tests.support.images.buildah import private_buildah
from tests.support.images.registry import registry

pytestmark = pytest.mark.root
BASE = "docker.io/team/base:stable"  # `private_buildah` pulls it from the test's registry


@pytest.mark.parametrize(
    ("dockerfile", "platform"),
    [
        (f"FROM {BASE}\nCOPY Dockerfile /\n", ""),
        (f"FROM scratch\nCOPY --from={BASE} /version /\n", ""),
        (f"FROM {BASE}\nCOPY Dockerfile /\n", "linux/s390x"),
    ],
    ids=["FROM", "COPY", "for a platform"],
)
def test_only_pull_takes_a_base_whose_tag_has_moved(tmp_path: Path, dockerfile: str, platform: str) -> None:
    (context := tmp_path / "context").mkdir()
    (context / "Dockerfile").write_text(dockerfile)
    with registry(tmp_path / "registry") as hub:
        own, other = ({**os.environ, **private_buildah(tmp_path / each, hub.address)} for each in "ab")

        def buildah(environment: dict[str, str], *words: str) -> str:
            return subprocess.check_output(
                ["buildah", *words], env=environment, text=True, timeout=60
            ).strip()

        def push(version: str, platform: str) -> None:
            container = buildah(other, "from", "scratch")
            Path(buildah(other, "mount", container), "version").write_text(version)
            if platform:
                buildah(other, "config", f"--arch={platform.partition('/')[2]}", container)
            target = f"docker://{hub.address}/team/base:stable"
            buildah(other, "commit", "--quiet", "--tls-verify=false", container, target)

        def build(*, pull: bool = False, platform: str = platform) -> tuple[str, str]:
            wanted = Build(str(context), pull=pull, flags={"platform": platform})
            image_id = Builder("buildah", own).build(wanted, "app", None, quiet=True)
            container = buildah(own, "from", "--pull-never", image_id)
            return Path(buildah(own, "mount", container), "version").read_text(), image_id

        push("1", platform)
        first = build()
        push("2", platform)
        assert (first[0], build()) == ("1", first)
        pulled = build(pull=True)
        assert (pulled[0], build()) == ("2", pulled)
        if platform:
            push("3", "linux/ppc64le")
            version, image_id = build(platform="linux/ppc64le")
            described = json.loads(buildah(own, "inspect", "--type=image", image_id))
            assert (version, described["OCIv1"]["architecture"]) == ("3", "ppc64le")
