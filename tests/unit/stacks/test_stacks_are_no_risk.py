"""Deploying a sample again, also with new images, is no risk: a false alarm teaches people to pass `--accept-risk`."""

from pathlib import Path

import pytest

from tests.support.stacks.redeployed import risks_of_redeploying
from tests.support.stacks.samples import FILES, FOLDER, load_sample


@pytest.mark.parametrize("maker", ["stack", "compose"])
@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.relative_to(FOLDER)))
def test_a_second_deploy_and_new_tags_get_no_report(file: Path, maker: str, tmp_path: Path) -> None:
    _, specs = load_sample(file, tmp_path)
    assert risks_of_redeploying(file.stem, specs, by_compose=maker == "compose") == []
