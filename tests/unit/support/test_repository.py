"""A source archive, which has no .git, has the same files as a clone."""

import shutil
from pathlib import Path

from tests.everything.checkout import JOURNALS
from tests.support.repository import ROOT, files


def test_without_git_all_files_are_found_but_those_that_tools_made(tmp_path: Path) -> None:
    for name in (*files(), ".venv/lib/README.md", ".ruff_cache/x", "covey/__pycache__/errors.pyc", "a.pyc"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    shutil.copy(ROOT / ".gitignore", tmp_path)
    assert "covey/errors.py" in files()
    # During a release, journals may be committed although .gitignore names them.
    assert list(files(tmp_path)) == [name for name in files() if not Path(name).is_relative_to(JOURNALS)]
