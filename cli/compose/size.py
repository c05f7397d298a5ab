"""Counts how large a stack becomes. Whatever repeats a value adds it here, before it is copied.

An alias, `extends`, `include` and a variable count all that they stand for, at each use. An `env_file` counts its
variables for each service, a range of ports five values for each port, a volume its name, labels and options for each
mount, and the `file` of a secret or config its data.
"""

from collections.abc import Mapping

from covey import limits
from covey.errors import InvalidArgument


class LimitExceeded(InvalidArgument):
    """A stack is larger than a limit allows. Reading stops at once, and no other problems are collected."""


class StackSize:
    """A running count of values and characters. `what` begins the error, and says what is counted."""

    def __init__(self, what: str) -> None:
        self._what = what
        self._values = self._chars = 0

    def add(self, values: int = 0, chars: int = 0) -> None:
        """Count more. Raises `LimitExceeded` once it is too much."""
        self._values += values
        self._chars += chars
        if self._values > limits.stack_values_max:
            raise LimitExceeded(f"{self._what} more than {limits.stack_values_max} values; split the stack")
        if self._chars > limits.stack_chars_max:
            raise LimitExceeded(
                f"{self._what} more than {limits.stack_chars_max} characters; "
                "move long texts into a config, or split the stack"
            )

    def add_pairs(self, pairs: Mapping[str, str]) -> None:
        """Count variables, labels or options."""
        self.add(len(pairs), sum(map(len, pairs)) + sum(map(len, pairs.values())))
