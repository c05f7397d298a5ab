"""How CDI files are read: one that is broken hides only its own devices."""

from pathlib import Path

import pytest

from agent.runtime.oci.cdi import CdiEdits, find_edits
from covey.errors import InvalidArgument

HEAD = "cdiVersion: 0.6.0\nkind: example.com/gpu\ndevices:\n"


def device(name: str, more: str = "") -> str:
    return f"{HEAD}- name: {name}\n  containerEdits: {{env: [A=1], {more}}}\n"


def edits(folder: Path, name: str) -> CdiEdits:
    return list(find_edits([f"example.com/gpu={name}"], [str(folder)]))[-1][1]


BROKEN = {
    "deep.json": "[" * 2_000,
    "deep.yaml": "[" * 200_000,
    "bool.yaml": "a: !!bool x",
    "timestamp.yaml": "a: !!timestamp x",
    "int.yaml": 'a: !!int ""',
    "circle.yaml": "devices: &a [*a]",
    "text.yaml": "devices: none",
    "map.yaml": "devices: {a: b}",
    "empty.yaml": "",
}


@pytest.mark.parametrize("name", BROKEN)
def test_a_broken_file_hides_no_other(name: str, tmp_path: Path) -> None:
    (tmp_path / "good.yaml").write_text(device("0"))
    (tmp_path / name).write_text(BROKEN[name])
    assert edits(tmp_path, "0").env == ("A=1",)
    with pytest.raises(InvalidArgument, match=f"{name} cannot be read"):
        edits(tmp_path, "1")


@pytest.mark.parametrize("name", ["0", "1:0", "010", "1.10", "on"])
def test_a_name_is_read_as_it_is_written(name: str, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(device(name, "deviceNodes: [{path: /dev/a, fileMode: 0660}]"))
    assert edits(tmp_path, name).device_nodes[0].file_mode == 0o660


def test_a_key_without_a_value_is_as_good_as_none(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(device("0", "hooks: ") + "containerEdits:\nannotations: {a: b}\n")
    assert edits(tmp_path, "0") == CdiEdits(env=("A=1",))


def test_a_file_that_is_cut_after_a_name_gives_no_device_without_edits(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(device("0") + '- name: "1"\n')
    assert edits(tmp_path, "0").env
    with pytest.raises(InvalidArgument, match=r"no containerEdits in .*a\.yaml, which may be truncated"):
        edits(tmp_path, "1")


def test_a_file_with_another_ending_is_named(tmp_path: Path) -> None:
    (tmp_path / "a.yml").write_text(device("0"))
    with pytest.raises(InvalidArgument, match=r"a\.yml is not read; rename it"):
        edits(tmp_path, "0")
