"""The sample stacks are read without warnings, and managers accept them."""

from pathlib import Path

import pytest

from covey.compose import convert, load_stack, read_file
from covey.validation.validate import check_service

FOLDER = Path(__file__).parents[3] / "deploy" / "stacks"


@pytest.mark.parametrize("file", sorted(FOLDER.glob("*.yml")), ids=lambda file: file.stem)
def test_sample_stacks_are_valid(file: Path) -> None:
    loaded = load_stack([str(file)], {"COVEY_DEV_REGISTRY": "10.77.0.2:5000"}, read_file, str(FOLDER))
    specs = convert(loaded, file.stem, read_file)
    assert not loaded.warnings
    for service in specs.services:
        check_service(service)
