"""The sample stacks are read without warnings, and managers accept them."""

from pathlib import Path

import pytest

from covey.validation.validate import check_service
from tests.support.stacks.samples import FILES, FOLDER, load_sample


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(FOLDER)))
def test_sample_stacks_are_valid(file: Path, tmp_path: Path) -> None:
    loaded, specs = load_sample(file, tmp_path)
    assert not loaded.warnings
    for service in specs.services:
        check_service(service)
