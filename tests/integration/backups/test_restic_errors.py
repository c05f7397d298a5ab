"""Errors that versions of restic word differently, or wait out. A script stands in for them."""

import json
from pathlib import Path

import pytest

from covey.backups.destination import Repository
from covey.backups.io.restic import Restic
from covey.errors import Corrupt, CoveyError, Unavailable

pytestmark = [pytest.mark.anyio, pytest.mark.programs]
DAMAGE = "config or key 12 is damaged: ciphertext verification failed"
WRONG_KEY = "The Access Key Id you provided does not exist in our records."


@pytest.mark.parametrize(
    ("said", "then", "kind", "reason"),
    [
        (
            json.dumps({"message_type": "exit_error", "code": 1, "message": f"Fatal: {DAMAGE}"}),
            "exit 1",
            Corrupt,
            DAMAGE,
        ),
        (
            f"Stat(<config/0000000000>) returned error, retrying after 1.2s: Stat: {WRONG_KEY}",
            "exec sleep 900",
            Unavailable,
            WRONG_KEY,
        ),
        (f"Fatal: unable to open config file: Stat: {WRONG_KEY}", "exit 1", Unavailable, WRONG_KEY),
    ],
    ids=["JSON", "wrong key, retried", "wrong key"],
)
async def test_the_cause_is_shown_alone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, said: str, then: str, kind: type[CoveyError], reason: str
) -> None:
    (script := tmp_path / "restic").write_text(f"#!/bin/sh\necho '{said}' >&2\n{then}\n")
    script.chmod(0o755)
    monkeypatch.setattr("covey.backups.io.restic._find_restic", lambda: str(script))
    with pytest.raises(kind) as raised:
        await Restic(Repository(str(tmp_path), "secret"), timeout_s=900).snapshots()
    assert f"({reason})" in str(raised.value)
