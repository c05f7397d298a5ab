"""Tells the calls by which people change a cluster from those that only read it or back it up."""

from typing import Any

from .method import Method, Role, ServedBy

_NO_CHANGES = ("Get", "List", "Plan", "RunBackups")  # how the names of such methods begin


def is_change(method: Method[Any, Any]) -> bool:
    """Tell whether a method is one of those that a cluster with too old managers does not take."""
    is_for_operators = Role.OPERATOR in method.roles and Role.VIEWER not in method.roles
    return (
        method.served_by is ServedBy.LEADER and is_for_operators and not method.name.startswith(_NO_CHANGES)
    )
