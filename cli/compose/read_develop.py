"""Reads `develop`, which says what `covey compose watch` does when files change.

No other command uses it. So the problems of this key are kept apart, in `Problems.of_watch`, and count only there.

`rebuild` needs `build`. A missing `path` gives a warning, and is watched once it exists. A single file goes into a
`target` that ends with `/`. `*.go` matches at the top of `path`, and `**/*.go` at any depth. `initial_sync` causes no
restart, and runs no command.
"""

from dataclasses import replace

from covey.errors import InvalidArgument
from covey.parse import container

from .items import StackItem, each, fields, pairs, part, text, texts, truth, word
from .stack import ComposeDevelop, ComposeWatchCommand, ComposeWatchRule

_ACTIONS = ("sync", "sync+restart", "sync+exec", "restart", "rebuild")
_OLD_INITIAL_SYNC = "x-initialSync"


def _command(item: StackItem) -> tuple[str, ...]:
    return texts(item) if isinstance(item.node.value, list) else container.command(text(item))


def _path(item: StackItem) -> str:
    return item.scope.absolute(said) if (said := text(item)) else ""


def _target(item: StackItem) -> str:
    said = text(item)
    if said and not said.startswith("/"):
        item.warn(f"{said!r} is relative to /, not to the working directory; write an absolute path")
    return said


_EXEC = part(
    ComposeWatchCommand,
    {"command": _command, "user": text, "working_dir": text, "environment": pairs},
    {"privileged": "commands have the privileges of their container"},
)
_RULE = {
    "path": _path,
    "action": word(*_ACTIONS),
    "target": _target,
    "ignore": texts,
    "include": texts,
    "initial_sync": truth,
    _OLD_INITIAL_SYNC: truth,
    "exec": _EXEC,
}


def _rule(item: StackItem) -> ComposeWatchRule:
    found = fields(item, _RULE)
    found.setdefault("initial_sync", found.pop(_OLD_INITIAL_SYNC, False))
    rule = ComposeWatchRule(**found)
    if not rule.action:
        raise InvalidArgument(f"this rule has no action; add one of {', '.join(_ACTIONS)}")
    if not rule.path:
        raise InvalidArgument("this rule has no path; add the file or folder to watch, like path: ./src")
    if rule.syncs and not rule.target:
        raise InvalidArgument(f"{rule.action} needs the path in the container; add it, like target: /app")
    if rule.action == "sync+exec" and not (rule.exec and rule.exec.command):
        raise InvalidArgument("sync+exec needs a command; add it, like exec: {command: nginx -s reload}")
    if rule.exec and rule.action != "sync+exec":
        item.warn(f"exec has no effect with {rule.action}; use the action sync+exec")
    return rule


_DEVELOP = part(ComposeDevelop, {"watch": each(_rule)})


def develop(item: StackItem) -> ComposeDevelop:
    """Read the rules. Those that are wrong are left out."""
    item = replace(item, scope=replace(item.scope, problems=item.problems.of_watch))
    with item.problems.collect(item.place, item.path):
        return _DEVELOP(item)
    return ComposeDevelop()
