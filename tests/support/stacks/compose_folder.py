"""A folder with a Compose file, deployed on a dev cluster."""

import os
import subprocess
from pathlib import Path

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey


class ComposeFolder:
    """A folder called `shop` with a Compose file, and the commands that are typed in it."""

    def __init__(self, dev: DevCluster, parent: Path) -> None:
        self.dev = dev
        self.path = parent / "shop"
        self.path.mkdir()
        (self.path / "env").write_text("WORD='a b' # as Compose reads it\n")
        self.variables = os.environ | {
            "COVEY_HOST": f"unix://{dev.paths.socket('m1')}",
            warm_covey.STABLE_MS: "100",
        }

    def write(self, *services: str, on: str = "", volumes: str = "{data: }") -> None:
        lines = "".join(f"  {each.format(tools=self.dev.tools, on=on)}\n" for each in services)
        (self.path / "compose.yaml").write_text(f"version: '3.8'\nservices:\n{lines}volumes: {volumes}\n")

    def covey(self, *words: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        done = warm_covey.run(words, self.variables, 180, self.path)
        assert done.returncode == code, done.stdout + done.stderr
        return done

    def compose(self, *words: str, code: int = 0) -> str:
        done = self.covey("compose", *words, code=code)
        return done.stdout + done.stderr

    def services(self) -> list[str]:
        return [str(row["name"]) for row in self.dev.rows("service", "ls")]

    def volumes(self) -> list[str]:
        return self.dev.covey("volume", "ls", "-q").split()
