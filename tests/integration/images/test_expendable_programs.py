"""If memory runs out, the kernel kills skopeo and restic first. Scripts stand in for them, and report their score."""

import asyncio
from pathlib import Path

import pytest

from agent.images.store.skopeo_images import SkopeoImages
from covey.backups.destination import Repository
from covey.backups.io.restic import Restic
from covey.errors import CoveyError
from covey.io import process

pytestmark = pytest.mark.root


def test_they_have_the_highest_score(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    raised = "for _ in $(seq 100); do grep -qx 1000 /proc/$$/oom_score_adj && break; sleep 0.1; done"
    for name in ("skopeo", "restic"):
        (tmp_path / name).write_text(
            f"#!/bin/sh\n{raised}\necho score $(cat /proc/$$/oom_score_adj) >&2\nexit 1\n"
        )
        (tmp_path / name).chmod(0o755)
    monkeypatch.setattr(process, "_PLACES", f"{tmp_path}:{process._PLACES}")
    with pytest.raises(CoveyError, match="score 1000"):
        asyncio.run(Restic(Repository(str(tmp_path / "backups"), "password")).create())
    with pytest.raises(CoveyError, match="score 1000"):
        asyncio.run(SkopeoImages(tmp_path / "images", tmp_path / "run").ensure("127.0.0.1:1/web:1"))
