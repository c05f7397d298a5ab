"""Builds by docker-py and by Testcontainers for Python. `test_gateway_builds.py` runs it."""

import io
import os
import unittest
from pathlib import Path

import docker
from testcontainers.core.image import DockerImage

IMAGE, PRIVATE_IMAGE = os.environ["IMAGE"], os.environ["PRIVATE_IMAGE"]


class Builds(unittest.TestCase):
    def test_docker_py_sends_its_login(self) -> None:
        client, text = docker.from_env(), f"FROM {PRIVATE_IMAGE}\nARG V\nENV V=$V\n".encode()
        with self.assertRaisesRegex(docker.errors.BuildError, "access denied"):  # noqa: PT027
            client.images.build(fileobj=io.BytesIO(text))
        client.login("covey", "secret", registry=PRIVATE_IMAGE.partition("/")[0])
        image, _ = client.images.build(
            fileobj=io.BytesIO(text), tag="py", buildargs={"V": "a b"}, labels={"l": "1"}
        )
        assert (image.tags, image.labels["l"]) == (["py:latest"], "1")
        assert "V=a b" in image.attrs["Config"]["Env"]
        image.remove()

    def test_testcontainers_builds_without_a_name(self) -> None:
        Path("app").mkdir()
        Path("app/Dockerfile").write_text(f"FROM {IMAGE}\nRUN echo built >/a\n")
        with DockerImage(path="app") as image:
            assert docker.from_env().containers.run(str(image), "cat /a", remove=True) == b"built\n"


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
