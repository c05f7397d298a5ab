"""Makes fields of the model look as if a later release had added them, for tests of feature levels above 2."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated, Any, get_args, get_origin

import pytest
from msgspec import Struct

from covey.option import Option, fields_of


@contextmanager
def redeclared(*fields: tuple[type[Struct], str, Option | None]) -> Iterator[None]:
    """Give fields other declarations for the time of the block; None takes a declaration away."""
    try:
        with pytest.MonkeyPatch.context() as patch:
            for kind, name, option in fields:
                hint: Any = kind.__annotations__[name]
                plain = get_args(hint)[0] if get_origin(hint) is Annotated else hint
                patch.setitem(
                    kind.__annotations__, name, plain if option is None else Annotated[plain, option]
                )
            fields_of.cache_clear()
            yield
    finally:
        fields_of.cache_clear()
