"""The script that keeps the backup of an upgrade on a manager."""

import hashlib
import subprocess
from pathlib import Path

from cli.hosts.manager_backup import _SAVE
from covey.model.nodes.node_config import UPGRADE_BACKUP


def test_only_a_resumed_upgrade_keeps_the_earlier_backup(tmp_path: Path) -> None:
    (tmp_path / "node.json").write_text(f'{{"state_dir": "{tmp_path}", "listen_address": "192.0.2.7"}}')
    environment = {"COVEY_HOST": f"unix://{tmp_path}/covey.sock", "PATH": "/usr/bin:/bin"}

    def save(data: bytes, version: str, keeps: str) -> bytes:
        words = ["sh", "-c", _SAVE, "sh", hashlib.sha256(data).hexdigest(), version, keeps]
        done = subprocess.run(words, input=data, env=environment, check=True, capture_output=True, timeout=60)
        assert done.stdout.decode().endswith(f"={tmp_path / UPGRADE_BACKUP}\n192.0.2.7\n")
        return (tmp_path / UPGRADE_BACKUP).read_bytes()

    runs = [(b"1", "0.9", "keep"), (b"2", "0.9", "keep"), (b"3", "0.9", ""), (b"4", "1.0", "keep")]
    assert [save(*each) for each in runs] == [b"1", b"1", b"3", b"4"]
    assert {each.name for each in tmp_path.iterdir()} == {
        "node.json",
        UPGRADE_BACKUP,
        f"{UPGRADE_BACKUP}.for",
    }
