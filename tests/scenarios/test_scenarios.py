"""Each scenario gives its recorded output. After an intended change, regenerate that with `rewrite.py`."""

from pathlib import Path

import pytest

from tests.support.scenario import scenarios, written_anew


@pytest.mark.parametrize("path", scenarios(), ids=lambda path: path.stem)
def test_scenario(path: Path) -> None:
    assert written_anew(path) == path.read_text()
