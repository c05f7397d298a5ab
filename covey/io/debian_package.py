"""Whether this process runs from the Debian package, whose folder is another one after each upgrade (`deploy/deb`)."""

import sys
from pathlib import Path

HOME = Path("/usr/lib/covey")


def is_in_use() -> bool:
    """Return whether this is the Python of the package."""
    return Path(sys.prefix).parent == HOME
