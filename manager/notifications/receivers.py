"""The receivers in the secret of notifications, and the checks that keep that secret there and readable."""

import hashlib
import re
from urllib.parse import urlsplit

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.objects import Cluster, FileContent, StoredFile, content_id
from covey.model.specs import ClusterSpec, StoredFileSpec
from covey.model.states import FileKind
from manager.store.draft import Draft
from manager.store.lookup import find_file
from manager.store.view import BY_NAME, View, file_key

_HEARTBEAT = re.compile(r"heartbeat\s*=\s*", re.IGNORECASE)
_URL = re.compile(r"([a-z0-9]{1,24})://.*", re.IGNORECASE)


class Receiver(Struct, frozen=True):
    """One line of the secret. `name` says which, and may be shown."""

    name: str
    url: str
    is_heartbeat: bool = False

    @property
    def id(self) -> str:
        """The id of its `NotificationReceiver`. It does not depend on the line, so others can be added above."""
        return hashlib.sha256(f"{self.is_heartbeat} {self.url}".encode()).hexdigest()[:32]

    def __repr__(self) -> str:
        """Leave out the URL."""
        return f"Receiver({self.name!r})"


def read_receivers(spec: StoredFileSpec, data: bytes) -> list[Receiver]:
    """Read a URL from each line that is not empty or a comment. Raises `InvalidArgument`, which quotes no data."""
    if spec.templated:
        raise refusal(spec, "it is a template, which only tasks fill in; use a plain secret")
    try:
        lines = [line.strip() for line in data.decode("utf-8-sig").split("\n")]
    except UnicodeDecodeError:
        raise refusal(spec, "it is not text; save it as UTF-8") from None
    found = dict[str, Receiver]()
    for number, line in enumerate(lines, 1):
        if line and not line.startswith("#"):
            receiver = _read_line(spec, number, line)
            found.setdefault(receiver.id, receiver)
    if not 0 < len(found) <= limits.notify_receivers_max:
        raise refusal(
            spec, f"it has {len(found)} URLs; write 1 to {limits.notify_receivers_max}, one per line"
        )
    return list(found.values())


def _read_line(spec: StoredFileSpec, number: int, line: str) -> Receiver:
    if prefix := _HEARTBEAT.match(line):
        if not _is_web_address(url := line[prefix.end() :]):
            raise refusal(spec, f"line {number} has no web address; write heartbeat=https://HOST/PATH")
        return Receiver(f"line {number} (heartbeat)", url, is_heartbeat=True)
    url_match = _URL.fullmatch(line)
    if url_match is None or not line.isprintable() or " " in line:
        raise refusal(spec, f"line {number} is not one URL; write one per line, and %20 for a space in it")
    return Receiver(f"line {number} ({url_match[1].lower()})", line)


def _is_web_address(url: str) -> bool:
    try:
        parts = urlsplit(url)
        is_whole = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return is_whole and url.isascii() and url.isprintable() and " " not in url


def refusal(spec: StoredFileSpec, why: str) -> InvalidArgument:
    """Return the error that a secret cannot serve notifications."""
    return InvalidArgument(f"secret {spec.name} cannot be used for notifications: {why}")


def receivers_in(view: View, secret: str) -> tuple[StoredFile, list[Receiver]]:
    """Return a secret, and the receivers in its newest version."""
    # By name only: another secret may have this text as its id.
    named = view.find(StoredFile, BY_NAME, file_key(FileKind.SECRET, secret))
    file = named[0] if named else find_file(view, FileKind.SECRET, secret)
    content = view.get(FileContent, content_id(file.id, file.versions[-1].number))
    assert content is not None, "the data of the newest version is always kept"
    return file, read_receivers(file.spec, content.data)


def is_notify_secret(view: View, spec: StoredFileSpec) -> bool:
    """Tell whether notifications use the secret with this name."""
    name = next((each.spec.notify_secret for each in view.all(Cluster)), None) or ""
    return bool(name) and spec.kind is FileKind.SECRET and spec.name.casefold() == name.casefold()


def check_notify_change(view: View, spec: StoredFileSpec, data: bytes) -> None:
    """Refuse a change after which the secret of notifications could not be read. Apprise is asked before, elsewhere."""
    if is_notify_secret(view, spec):
        read_receivers(spec, data)


def check_notify_removal(view: View, spec: StoredFileSpec) -> None:
    """Refuse to remove the secret of notifications."""
    if is_notify_secret(view, spec):
        raise FailedPrecondition(
            f"secret {spec.name} has the receivers of notifications; set another one first, or "
            "turn notifications off: covey cluster update --notify none"
        )


def with_notify_settings(draft: Draft, spec: ClusterSpec, before: ClusterSpec) -> ClusterSpec:
    """Return the settings as they are stored. A concurrent change or removal of a newly named secret conflicts."""
    secret = before.notify_secret if spec.notify_secret is None else spec.notify_secret
    if secret and secret != before.notify_secret:
        file, _ = receivers_in(draft, secret)
        draft.touch(file)
        secret = file.spec.name
    after_ns = spec.notify_after_ns or before.notify_after_ns
    return replace(spec, notify_secret=secret or None, notify_after_ns=after_ns)
