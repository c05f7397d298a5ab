"""Reads and sets extended attributes. ACLs and the capabilities of programs are among them.

A file is a descriptor, or a path from `path_of` for one that cannot be opened. Python has these calls only on Linux;
elsewhere, files count as having no attributes.
"""

import errno
import os
from contextlib import suppress

from covey.io.linux import is_linux

CAPABILITIES = "security.capability"
_OF_HOST = ("security.selinux", "trusted.overlay.")  # they belong to the host, not to the files
_ACLS = ("system.posix_acl_default", "system.posix_acl_access")
# The file system lacks this kind of attribute, allows it neither us nor this kind of file, or takes none of this size.
_NOT_TAKEN = (errno.ENOTSUP, errno.EPERM, errno.E2BIG, errno.ERANGE)


def path_of(place: int) -> str:
    """Return a path to what a descriptor with O_PATH is open for. It leads to a symbolic link itself, and no further."""
    return f"/proc/self/fd/{place}"


def is_portable(name: str) -> bool:
    """Return whether an attribute means the same on another machine, whoever its users are."""
    return name.startswith("user.") or name == CAPABILITIES


def names(file: int | str) -> list[str]:
    """Return the names of a file's attributes in order; none on a file system that has no attributes."""
    try:
        return sorted(os.listxattr(file)) if is_linux() else []
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        return []


def read_portable(file: int) -> dict[str, bytes]:
    """Return the portable attributes, if they can be read."""
    with suppress(OSError):
        return {name: os.getxattr(file, name) for name in names(file) if is_portable(name)}
    return {}


def read_all(file: int | str) -> dict[str, bytes]:
    """Return all attributes but the host's. Raises OSError if one cannot be read."""
    found = dict[str, bytes]()
    for name in names(file):
        try:
            if not name.startswith(_OF_HOST):
                found[name] = os.getxattr(file, name)
        except OSError as error:
            if error.errno != errno.ENODATA:  # which means that it has just been removed
                raise
    return found


def set_all(file: int | str, attributes: dict[str, bytes]) -> list[str]:
    """Set all attributes but the host's. Returns the names of those that the file system does not take."""
    refused = list[str]()
    for name, value in attributes.items():
        try:
            if not name.startswith(_OF_HOST):
                os.setxattr(file, name, value)
        except OSError as error:
            if error.errno not in _NOT_TAKEN:
                raise
            refused.append(name)
    return refused


def remove_acls(folder: str) -> None:
    """Remove the ACLs that a new folder has inherited, and would pass on to all that is made in it."""
    for name in names(folder):
        if name in _ACLS:
            os.removexattr(folder, name)
