"""Remembers keyed hashes of the revoked data of a secret or config, so that a deploy does not bring it back.

They stand beside the data of the newest version, which only managers see. Each secret has its own random key.

There are no hashes of versions that were deleted earlier, or revoked before 0.7.0. A deploy that would replace the
version that `--revoke` left is then refused. `covey secret update` uses revoked data again on purpose.
"""

import hmac
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.model.objects import FileContent, RevokedData, StoredFile, content_id
from manager.store.draft import Draft
from manager.store.view import BY_FILE, View

_KEY_BYTES = 32


def is_revoked(view: View, file: StoredFile, data: bytes) -> bool:
    """Tell whether this is the data of a revoked version, with or without a line break at its end."""
    newest, line = newest_content(view, file), data.rstrip(b"\r\n")
    if (revoked := newest.revoked) is None:
        return False
    is_in_use = line == newest.data.rstrip(b"\r\n")
    forms = (data,) if is_in_use else (data, line, line + b"\n", line + b"\r\n")
    return any(_digest(revoked, each) in revoked.digests for each in forms)


def may_be_revoked(view: View, file: StoredFile) -> bool:
    """Tell whether the newest version was left by a revocation that could not remember all earlier ones."""
    newest = newest_content(view, file)
    return file.versions[-1].revokes and (newest.revoked or RevokedData()).versions < newest.version - 1


def remember_revoked(draft: Draft, file: StoredFile, rng: Random) -> None:
    """Record the data of all versions but the newest, before it is deleted. What equals the newest is not revoked."""
    newest = newest_content(draft, file)
    older = [each for each in draft.find(FileContent, BY_FILE, file.id) if each.version != newest.version]
    if not older:
        return
    revoked = newest.revoked or RevokedData(rng.randbytes(_KEY_BYTES))
    added = (_digest(revoked, each.data) for each in sorted(older, key=lambda each: each.version))
    digests = [*revoked.digests, *added]
    kept = digests[-limits.revoked_versions_max :]
    versions = revoked.versions + len(older) - (len(digests) - len(kept))
    draft.put(
        replace(newest, revoked=admitting(RevokedData(revoked.key, tuple(kept), versions), newest.data))
    )


def admitting(revoked: RevokedData | None, data: bytes) -> RevokedData | None:
    """Return the record for a version with this data. Whoever sets revoked data on purpose ends its revocation."""
    if revoked is None:
        return None
    admitted = _digest(revoked, data)
    return replace(revoked, digests=tuple(each for each in revoked.digests if each != admitted))


def newest_content(view: View, file: StoredFile) -> FileContent:
    """Return the data of the newest version."""
    content = view.get(FileContent, content_id(file.id, file.versions[-1].number))
    assert content is not None, "the data of the newest version is always kept"
    return content


def _digest(revoked: RevokedData, data: bytes) -> bytes:
    return hmac.digest(revoked.key, data, "sha256")
