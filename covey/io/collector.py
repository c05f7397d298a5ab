"""Keeps Python's garbage collector out of the imports of `covey`, and only out of those."""

import gc

# More objects than the imports of a plain command make. They leave hardly any garbage, and Python's default would spend
# a tenth of the command's time on looking for it.
_DURING_IMPORTS = 100_000
_USUAL = gc.get_threshold()[0]


def put_off_collections() -> None:
    """Collect no garbage while the command's modules are imported."""
    gc.set_threshold(_DURING_IMPORTS)


def resume_collections() -> None:
    """Collect as usual, but not what the imports made. A command may run for days, and few objects can hold megabytes."""
    if gc.get_threshold()[0] == _DURING_IMPORTS:
        gc.freeze()
        gc.set_threshold(_USUAL)
