"""Raises the kernel's limits on neighbours. All network namespaces share one table, of 1,024 entries by default.

If it is full, a new connection of any container hangs if it needs another entry. Each container has entries for those it
lately talked to on its networks, so some dozens of busy containers fill the table.
"""

from pathlib import Path

from covey import limits

_SETTINGS = Path("/proc/sys/net")
# the third is the hard limit; above the second, unused entries are removed at once, above the first from time to time
_LIMITS = (
    ("gc_thresh3", limits.neighbours_max),
    ("gc_thresh2", limits.neighbours_max // 2),
    ("gc_thresh1", limits.neighbours_max // 8),
)


def raise_neighbour_limits(settings: Path = _SETTINGS) -> str:
    """Raise the limits to `limits.neighbours_max`, and never lower one; returns what was refused, "" if nothing.

    The kernel has these settings only in a host's first network namespace. In others this does nothing.
    """
    denied = []
    for family in ("ipv4", "ipv6"):
        for name, wanted in _LIMITS:
            limit = settings / family / "neigh/default" / name
            try:
                if limit.exists() and int(limit.read_text()) < wanted:
                    limit.write_text(str(wanted))
            except OSError as error:  # in a container, /proc may be read-only
                denied.append(f"net.{family}.neigh.default.{name}={wanted} ({error.strerror})")
    return ", ".join(denied)
