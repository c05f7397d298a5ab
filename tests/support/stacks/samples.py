"""The sample stacks, read as users would have them."""

import re
import shutil
from pathlib import Path

from cli.compose import LoadedStack, convert, load_stack, read_file
from covey.model.stacks import StackSpecs

FOLDER = Path(__file__).parents[3] / "deploy" / "stacks"
FILES = sorted(FOLDER.rglob("*.y*ml"))


def load_sample(file: Path, tmp_path: Path) -> tuple[LoadedStack, StackSpecs]:
    file = shutil.copytree(file.parent, tmp_path / "sample") / file.name
    (file.parent / "secrets").mkdir(exist_ok=True)
    for name in re.findall(r"file: (secrets/\w+)", file.read_text()):  # users create these
        (file.parent / name).write_text("value")
    loaded = load_stack([str(file)], {"COVEY_DEV_REGISTRY": "10.77.0.2:5000"}, read_file, str(file.parent))
    return loaded, convert(loaded, file.stem, read_file)
