"""The sample stacks are read without warnings, and managers accept them."""

import re
import shutil
from pathlib import Path

import pytest

from covey.compose import convert, load_stack, read_file
from covey.validation.validate import check_service

FOLDER = Path(__file__).parents[3] / "deploy" / "stacks"
FILES = sorted(FOLDER.rglob("*.y*ml"))


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(FOLDER)))
def test_sample_stacks_are_valid(file: Path, tmp_path: Path) -> None:
    file = shutil.copytree(file.parent, tmp_path / "sample") / file.name
    (file.parent / "secrets").mkdir(exist_ok=True)
    for name in re.findall(r"file: (secrets/\w+)", file.read_text()):  # users create these
        (file.parent / name).write_text("value")
    loaded = load_stack([str(file)], {"COVEY_DEV_REGISTRY": "10.77.0.2:5000"}, read_file, str(file.parent))
    specs = convert(loaded, file.stem, read_file)
    assert not loaded.warnings
    for service in specs.services:
        check_service(service)
