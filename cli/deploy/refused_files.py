"""What is printed of stack files that are refused."""

from collections.abc import Iterator
from contextlib import contextmanager

from cli.app import print_warnings
from cli.compose import StackError
from covey import limits


@contextmanager
def warnings_before_errors() -> Iterator[None]:
    """Print the warnings of stack files that are refused. They often name the cause."""
    try:
        yield
    except StackError as error:
        print_warnings(map(str, error.warnings[: limits.stack_problems_shown_max]))
        raise
