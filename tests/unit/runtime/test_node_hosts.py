"""The /etc/hosts of containers on the node's network."""

from pathlib import Path

import pytest

from agent.runtime.oci import node_hosts


def test_the_first_part_that_has_a_name_decides(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node_hosts, "NODE_HOSTS", file := tmp_path / "hosts")
    own = "192.0.2.1\tm1\n"
    assert node_hosts.with_node_hosts("", own) == own
    file.write_text(text := "127.0.1.1 m1.lan M1\n\n192.0.2.9  db # not m1\n2001:db8::9 db")
    assert node_hosts.with_node_hosts("", own) == f"{text}\n"
    assert node_hosts.with_node_hosts(own, "") == own + text.replace(" m1.lan M1", "\tm1.lan") + "\n"
