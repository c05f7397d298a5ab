"""The parts of Covey that `log-level` can name: its Python modules."""

from pathlib import Path

PACKAGES = ("agent", "covey", "gateway", "manager", "node")
_ROOT = Path(__file__).parents[2]


def is_part(name: str) -> bool:
    """Tell whether a name is that of one of Covey's modules or packages."""
    if name.partition(".")[0] not in PACKAGES:
        return False
    path = _ROOT.joinpath(*name.split("."))
    return (path / "__init__.py").is_file() or path.with_suffix(".py").is_file()
