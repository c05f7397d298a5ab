"""Only the trash deletes volumes and the files of containers. Any other deletion of a tree on a node is listed here."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.syntax import calls, last_name

ROOT = Path(__file__).parents[2]
THE_TRASH = "agent/volumes/io/trash.py"
DELETES = {"remove_tree", "clean_up", "remove_or_move", "delete_hidden", "hide"}
ALLOWED = {
    "blobs.py: self._partial": "downloads",
    "database_copy.py: copy": "a part of the copy for a backup",
    "database_copy.py: posixpath.basename(path)": "a part of the copy for a backup",
    "skopeo_images.py: self._downloads": "downloads",
    "skopeo_images.py: downloads": "downloads",
    "skopeo_images.py: folder": "downloads",
    "haproxy_process.py: self._directory": "the proxy's configuration",
    "kept_logs.py: fresh": "an unfinished copy of a log",
    "kept_logs.py: log.parent": "log rotation",
    "kept_store.py: copy": "an unfinished copy",
    "kept_store.py: each": "resumes a deletion that the trash began",
    "membership.py: folder": "the state of manager and agent",
    "mounts.py: work": "the working directory of overlayfs",
    "oci_runtime.py: bundle.directory": "a container that could not be prepared",
    "oci_runtime.py: self._traces.leftovers": "resumes the deletion of containers",
    "snapshot_folders.py: folder": "a snapshot that is no standby, or whose files the trash has",
    "snapshot_folders.py: folders.root": "empty, after the trash has taken the standbys",
    "snapshot_streams.py: folder / _VIEW": "empty folders, on which a parent was mounted",
    "snapshot_volumes.py: spare": "an unfinished copy, or the folder whose complete copy has taken its place",
    "stages.py: directory": "the stage of a restore, after the trash has taken its share",
    "stored_volumes.py: left": "resumes a deletion that the trash began",
    "trace_remover.py: bundle.directory": "a task's layer, after the trash has taken its volumes",
    "trace_remover.py: self.runtime_root / bundle.id": "the OCI runtime's state",
    "volume_files.py: directory": "does `delete` for its caller",
    "volume_files.py: f'{directory}/{name}'": "files of which the stage of a restore has a complete copy",
    "volume_files.py: old": "an unfinished copy",
    "volume_files.py: path": "does `clear` for its caller: what a failed restore has written",
    "volume_files.py: stage": "does `tidy` for its caller",
    "volumes.py: filled": "an image's files, after they were copied into the volume",
    "volumes.py: fresh": "an unfinished copy of an image's files",
}


def deleted_by(source: str) -> Iterator[str]:
    """Yield the first argument of each deletion, also if that is passed to `to_thread` or `partial`."""
    for call in calls(source):
        parts = (call.func, *call.args)
        if {"work_on_files", *DELETES}.isdisjoint(map(last_name, parts)):
            continue
        words = [ast.unparse(each) for each in parts]
        for at, word in enumerate(words[:-1]):
            is_work = word in ("'delete'", "'tidy'") and words[at - 1] == "work_on_files"
            if is_work or word.rpartition(".")[2] in DELETES:
                yield words[at + 1]


def test_no_other_module_deletes_data() -> None:
    files = {each for package in ("agent", "node") for each in (ROOT / package).rglob("*.py")}
    files.remove(ROOT / THE_TRASH)
    found = [f"{each.name}: {what}" for each in files for what in deleted_by(each.read_text())]
    assert sorted(found) == sorted(ALLOWED), "use Trash.discard, or say in ALLOWED why this is no user's data"


@pytest.mark.parametrize(
    "source", ["trees.remove_tree(data)", "to_thread(clean_up, data)", "work_on_files('delete', data)"]
)
def test_a_planted_deletion_is_found(source: str) -> None:
    assert list(deleted_by(source)) == ["data"]
