"""Takes out of responses what viewers may not see: the mount options of volumes, the users at registries, and secrets.

This goes by the types of messages, wherever they are in a response, so that no handler has to think of it. Keys, tokens,
passwords of registries and the data of secrets are in no response that a viewer can ask for.
"""

from collections.abc import Callable, Iterator, Mapping, MutableMapping
from functools import cache
from typing import Any

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message

from covey.model.volumes import shown_options
from covey.v1 import control_pb2, types_pb2


def hide_mount_options(options: MutableMapping[str, str]) -> None:
    """Hide, in place, those options of a volume that may have a password."""
    options.update(shown_options(options))


def _drop_secrets(response: control_pb2.WatchChangesResponse) -> None:
    for index, change in reversed(list(enumerate(response.changes))):
        item = change.after if change.HasField("after") else change.before
        if item.HasField("file") and item.file.spec.kind != types_pb2.FILE_KIND_CONFIG:
            del response.changes[index]


_HIDE: Mapping[str, Callable[[Any], None]] = {
    "covey.v1.Mount": lambda mount: hide_mount_options(mount.volume_options),
    "covey.v1.Volume": lambda volume: hide_mount_options(volume.options),
    "covey.v1.RegistryLogin": lambda login: login.ClearField("auth"),
    "covey.v1.WatchChangesResponse": _drop_secrets,
}


def for_viewer(response: Message) -> Message:
    """Return a response as a viewer may see it. The original stays as it is: handlers send some to many callers."""
    if not _has_hidden_parts(response.DESCRIPTOR):
        return response
    copy = type(response)()
    copy.CopyFrom(response)
    _hide(copy)
    return copy


def _hide(message: Message) -> None:
    if hide := _HIDE.get(message.DESCRIPTOR.full_name):
        hide(message)
    for part in _parts(message):
        _hide(part)


def _parts(message: Message) -> Iterator[Message]:
    """Yield the messages within this one in which something may have to be hidden."""
    for field, value in message.ListFields():
        if field.message_type is None or not _has_hidden_parts(field.message_type):
            continue
        if field.message_type.GetOptions().map_entry:
            yield from value.values()
        else:
            yield from value if field.is_repeated else (value,)


@cache
def _has_hidden_parts(kind: Descriptor) -> bool:
    within = (field.message_type for field in kind.fields if field.message_type is not None)
    return kind.full_name in _HIDE or any(map(_has_hidden_parts, within))
