"""Each scenario gives its recorded output. After an intended change, regenerate that with `rewrite.py`."""

from pathlib import Path

import pytest

from tests.support.planners.scenario import regenerated, scenarios


@pytest.mark.parametrize("path", scenarios(), ids=lambda path: path.stem)
def test_scenario(path: Path) -> None:
    assert regenerated(path) == path.read_text()
