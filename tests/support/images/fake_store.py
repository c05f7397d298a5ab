"""Prepares the steps of a build without buildah."""

import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from covey.builds.buildah_steps import BuildahSteps
from covey.builds.contexts import ContextCopy, ignore_rules
from covey.builds.dockerfile import parse
from covey.builds.stage_state import StageBase


@dataclass
class Machine:
    """A context, and a builder's store with one image and one id for all stages."""

    folder: Path
    base: StageBase = field(default_factory=lambda: StageBase("1"))
    stage: str = "1"

    def image(self, name: str, platform: str) -> StageBase:
        return self.base

    def stage_id(self, steps: BuildahSteps, name: str) -> str:
        return self.stage

    def write(self, *names: str, text: str = "1") -> None:
        for path in (self.folder / "context" / name for name in names):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

    def steps(self, text: str, version: tuple[int, int] = (1, 28), **given: str) -> BuildahSteps:
        context, dockerfile = str(self.folder / "context"), parse(text)
        copy = ContextCopy(context, ignore_rules(context), Path(tempfile.mkdtemp(dir=self.folder), "copy"))
        steps = BuildahSteps(dockerfile, copy, {}, given, "", self, version)
        steps.add(len(dockerfile.stages) - 1)
        return steps

    def plain(self, text: str) -> list[str]:
        return [line for line in self.steps(text).text().splitlines()[1:] if "COVEY_KEY" not in line]
