"""Warns of a deploy that replaces data of a secret or config which did not come from the stack's files."""

from collections.abc import Iterable, Iterator

from covey.model.objects import FileContent, StoredFile, content_id
from covey.model.specs import ServiceSpec, files_of
from manager.control.files.revoked_data import newest_content
from manager.store.view import View


def replacement_warnings(
    view: View, present: StoredFile, data: bytes, services: Iterable[ServiceSpec], *, is_unsure: bool
) -> Iterator[str]:
    """Warn before a deploy gives `data` to these `services`. If it `is_unsure`, that data may have been revoked."""
    noun, name, newest = present.spec.kind.name.lower(), present.spec.name, present.versions[-1]
    newest_data, what = newest_content(view, present).data, f"{noun} {name}: this deploy replaces version"
    if is_unsure and data != newest_data:
        yield (
            f"{what} {newest.number}, which replaced revoked data; if the stack's file or variable still has that data, "
            f"change it and run `covey {noun} update --revoke {name} FILE` again"
        )
        return
    if newest.by_hand:
        numbers = [newest.number] if data != newest_data else []
    else:
        numbers = _restored_by_hand(view, present, services, deployed=(data, newest_data))
    for number in numbers:
        yield (
            f"{what} {number}, which was set by hand; to go on using that data, put it into the stack's file or "
            "variable, and deploy that"
        )


def _restored_by_hand(
    view: View, file: StoredFile, services: Iterable[ServiceSpec], deployed: tuple[bytes, ...]
) -> list[int]:
    """Return the older versions, set by hand, that services have, as after a rollback. Not those with `deployed` data."""
    by_hand = {each.number for each in file.versions if each.by_hand}
    used = {each.version for spec in services for each in files_of(spec) if each.file == file.id}
    contents = (view.get(FileContent, content_id(file.id, number)) for number in sorted(by_hand & used))
    return [each.version for each in contents if each is not None and each.data not in deployed]
