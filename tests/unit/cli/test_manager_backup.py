"""The script that keeps the backup of an upgrade on a manager."""

import hashlib
import subprocess
from pathlib import Path

from cli.hosts.manager_backup import _SAVE
from covey.model.nodes.node_config import UPGRADE_BACKUP


def test_only_a_resumed_upgrade_keeps_the_earlier_backup(tmp_path: Path) -> None:
    (tmp_path / "node.json").write_text(f'{{"state_dir": "{tmp_path}"}}')
    environment = {"COVEY_HOST": f"unix://{tmp_path}/covey.sock", "PATH": "/usr/bin:/bin"}

    def save(data: bytes, keeps: str) -> bytes:
        words = ["sh", "-c", _SAVE, "sh", hashlib.sha256(data).hexdigest(), keeps]
        subprocess.run(words, input=data, env=environment, check=True, capture_output=True, timeout=60)
        return (tmp_path / UPGRADE_BACKUP).read_bytes()

    assert [save(b"1", "keep"), save(b"2", "keep"), save(b"3", "")] == [b"1", b"1", b"3"]
    assert {each.name for each in tmp_path.iterdir()} == {"node.json", UPGRADE_BACKUP}
