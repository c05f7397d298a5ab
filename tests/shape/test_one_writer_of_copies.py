"""Only `manager/volumes/copies.py` changes what is stored of a copy, so every change passes the table of states."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.objects import VolumeLocation
from tests.support.syntax import calls, last_name

ROOT = Path(__file__).parents[2]
THE_WRITER = ROOT / "manager/volumes/copies.py"
FIELDS = set(VolumeLocation.__struct_fields__) - {"id", "meta", "name", "node_id"}
ALLOWED = {
    "dispatcher_server.py: volume": "a `ReportedVolume`",
    "known_series.py: other.source": "a `BackupSource`",
    "known_series.py: series.source": "a `BackupSource`",
    "planner.py: old.source": "a `BackupSource`",
    "rebalancer.py: task": "a `Task`",
    "address_holders.py: endpoint": "an `Endpoint`",
    "address_holders.py: holder": "an `Endpoint`",
    "silent_addresses.py: endpoint": "an `Endpoint`",
    "switch_records.py: each": "a `RecoverySwitch`",
    "nodes.py: each": "describes a deleted copy to the caller",
    "orchestrator.py: before": "is only compared",
}


def changed_by(source: str) -> Iterator[str]:
    """Yield the first argument of each call that sets a field with the name of one of a copy, or deletes a copy."""
    for call in calls(source):
        if (name := last_name(call.func)) not in ("replace", "VolumeLocation", "delete"):
            continue
        first = ast.unparse(call.args[0]) if call.args else ""
        sets_field = any(each.arg in FIELDS for each in call.keywords)
        if (name in ("replace", "VolumeLocation") and sets_field) or (name, first) == (
            "delete",
            "VolumeLocation",
        ):
            yield first


def test_no_other_module_changes_a_copy() -> None:
    files = set((ROOT / "manager").rglob("*.py")) - {THE_WRITER}
    found = {f"{each.name}: {what}" for each in files for what in changed_by(each.read_text())}
    assert found == ALLOWED.keys(), "use manager.volumes.copies, or say in ALLOWED why this stores no copy"


@pytest.mark.parametrize(
    "source",
    ["replace(copy, superseded=True)", "VolumeLocation(id, used=True)", "draft.delete(VolumeLocation, id)"],
)
def test_a_planted_change_is_found(source: str) -> None:
    assert list(changed_by(source))
