"""Amounts of data as Docker's client shows them."""

_BINARY = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
_DECIMAL = ("B", "kB", "MB", "GB", "TB", "PB")


def memory_size(size: float) -> str:
    """Return an amount of memory, in powers of 1024: `1.5GiB`."""
    return _size(size, 1024, _BINARY, 4)


def data_size(size: float, digits: int = 3) -> str:
    """Return an amount of data that was sent or stored, in powers of 1000: `2.05kB`. Docker has 4 digits for volumes."""
    return _size(size, 1000, _DECIMAL, digits)


def _size(size: float, base: int, units: tuple[str, ...], digits: int) -> str:
    unit = 0
    while float(f"{size:.{digits}g}") >= base and unit < len(units) - 1:
        size, unit = size / base, unit + 1
    return f"{size:.{digits}g}{units[unit]}"
