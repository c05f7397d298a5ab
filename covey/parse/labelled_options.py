"""Options of services that a label can set as well, for Docker's clients, which have no field for them.

The option NAME is the flag `--NAME`, the key `x-NAME` of stack files, and the label `covey.NAME`.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Any, Final

from msgspec.structs import replace

from covey import limits
from covey.backups.databases import database_setting
from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns
from covey.model.specs import HttpRoute, PlacementRules, Schedule, ServiceSpec
from covey.model.states import UnhealthyAction
from covey.model.templates.secret_variables import SECRET_ENV_LABEL
from covey.model.volume_sharing import volume_sharing

from .access import allow_list, deny_list, login_name, rate_limits
from .autoscale import autoscale
from .backup import backup_policy
from .canary import canary
from .data_wait import service_wait_ns
from .error_limit import error_limit
from .placement import placement_rules
from .routes import routes
from .schedule import schedule
from .standby import standby_ns


@dataclass(frozen=True, slots=True)
class LabelledOption:
    """One such option. Its value is what `parse` returns and `put` takes; None if it is not set."""

    name: str
    parse: Callable[[str], Any]
    put: Callable[[ServiceSpec, Any], ServiceSpec]

    @property
    def label(self) -> str:
        """The label of services."""
        return f"covey.{self.name}"

    @property
    def key(self) -> str:
        """The key of stack files. Docker accepts such keys only if they begin with `x-`, and not within `deploy`."""
        return f"x-{self.name}"

    def checked(self, text: str) -> str:
        """Return a valid value as text. Parsed, it may be None, which for a flag would count as not given."""
        self.parse(text)
        return text

    def labelled(self, labels: Mapping[str, str]) -> Any:
        """Return the value that labels ask for."""
        try:
            return self.parse(labels[self.label]) if self.label in labels else None
        except InvalidArgument as error:
            raise InvalidArgument(f"label {self.label}: {error}") from None


def _linger_ns(text: str) -> int | None:
    if text.lower() == "auto":
        return None
    remedy = "write a duration from 0s to 1h, or auto to decide from the service's labels"
    try:
        ns = duration_ns(text)
    except InvalidArgument:
        raise InvalidArgument(f"{text!r} is not a time to linger: {remedy}") from None
    if ns > limits.linger_ns_max:
        raise InvalidArgument(f"{text!r} is too long: {remedy}")
    return ns


def _time_limit_ns(text: str) -> int:
    try:
        return 0 if text.strip().lower() == "none" else duration_ns(text)
    except InvalidArgument:
        raise InvalidArgument(
            f"{text!r} is not a time limit: write a number and a unit, such as 90s, 30m or 2h, or none"
        ) from None


def _backup_command(text: str) -> str:
    return "" if text.strip().lower() == "none" else text.strip()


def _unhealthy_action(text: str) -> UnhealthyAction:
    try:
        return UnhealthyAction[text.strip().upper()]
    except KeyError:
        raise InvalidArgument(f"invalid action for unhealthy tasks {text!r}: use stop or keep") from None


def _put_unhealthy_action(spec: ServiceSpec, action: UnhealthyAction | None) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, unhealthy_action=action or UnhealthyAction.STOP))


def _put_data_wait(spec: ServiceSpec, ns: int | None) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, placement=replace(spec.task.placement, data_wait_ns=ns)))


def _put_drain_time(spec: ServiceSpec, ns: int | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, drain_ns=limits.drain_ns if ns is None else ns))


def _put_linger(spec: ServiceSpec, ns: int | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, linger_ns=ns))


def _put_rules(spec: ServiceSpec, rules: PlacementRules | None) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, placement=replace(spec.task.placement, rules=rules)))


def _put_volume_sharing(spec: ServiceSpec, mode: str | None) -> ServiceSpec:
    placement = replace(spec.task.placement, volume_sharing=mode or "")
    return replace(spec, task=replace(spec.task, placement=placement))


def _put_routes(spec: ServiceSpec, wanted: tuple[HttpRoute, ...] | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, routes=wanted or ()))


def _put_allow_list(spec: ServiceSpec, subnets: tuple[str, ...] | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, allow_from=subnets or ()))


def _put_login(spec: ServiceSpec, name: str | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, route_login=name or ""))


def _put_deny_list(spec: ServiceSpec, entries: tuple[str, ...] | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, route_deny=entries or ()))


def _put_rate_limits(spec: ServiceSpec, entries: tuple[str, ...] | None) -> ServiceSpec:
    return replace(spec, endpoint=replace(spec.endpoint, route_rate_limit=entries or ()))


def _put_schedule(spec: ServiceSpec, wanted: Schedule | None) -> ServiceSpec:
    if wanted is not None and spec.schedule is not None:
        wanted = replace(wanted, suspended=spec.schedule.suspended)
    return replace(spec, schedule=wanted)


DATA_WAIT: Final = LabelledOption("data-wait", service_wait_ns, _put_data_wait)
DRAIN_TIME: Final = LabelledOption("drain-time", duration_ns, _put_drain_time)
LINGER: Final = LabelledOption("linger", _linger_ns, _put_linger)
AUTOSCALE: Final = LabelledOption("autoscale", autoscale, lambda spec, value: replace(spec, autoscale=value))
SCHEDULE: Final = LabelledOption("schedule", schedule, _put_schedule)
CANARY: Final = LabelledOption("update-canary", canary, lambda spec, value: replace(spec, canary=value))
MAX_ERRORS: Final = LabelledOption(
    "update-max-errors", error_limit, lambda spec, value: replace(spec, error_limit=value)
)
PLACE: Final = LabelledOption("place", placement_rules, _put_rules)
VOLUME_SHARING: Final = LabelledOption("volume-sharing", volume_sharing, _put_volume_sharing)
ROUTE: Final = LabelledOption("route", routes, _put_routes)
TIME_LIMIT: Final = LabelledOption(
    "time-limit", _time_limit_ns, lambda spec, ns: replace(spec, time_limit_ns=ns or 0)
)
UNHEALTHY_ACTION: Final = LabelledOption("unhealthy-action", _unhealthy_action, _put_unhealthy_action)
ALLOW_FROM: Final = LabelledOption("allow-from", allow_list, _put_allow_list)
ROUTE_LOGIN: Final = LabelledOption("route-login", login_name, _put_login)
ROUTE_DENY: Final = LabelledOption("route-deny", deny_list, _put_deny_list)
ROUTE_RATE_LIMIT: Final = LabelledOption("route-rate-limit", rate_limits, _put_rate_limits)
BACKUP: Final = LabelledOption(
    "backup", backup_policy, lambda spec, value: replace(spec, backup=value, no_backup=False)
)
BACKUP_COMMAND: Final = LabelledOption(
    "backup-command", _backup_command, lambda spec, text: replace(spec, backup_command=text or "")
)
BACKUP_DATABASE: Final = LabelledOption(
    "backup-database", database_setting, lambda spec, text: replace(spec, backup_database=text or "")
)
STANDBY: Final = LabelledOption("standby", standby_ns, lambda spec, ns: replace(spec, standby_ns=ns or 0))
BACKUP_OPTIONS: Final = (BACKUP, BACKUP_COMMAND, BACKUP_DATABASE)
ACCESS_OPTIONS: Final = (ALLOW_FROM, ROUTE_LOGIN, ROUTE_DENY, ROUTE_RATE_LIMIT)
PROTECTING_OPTIONS: Final = (*BACKUP_OPTIONS, STANDBY, DATA_WAIT, VOLUME_SHARING, *ACCESS_OPTIONS)
"""Data or security is at risk if one of these is meant, and has no effect."""
LABELLED_OPTIONS: Final = (
    DATA_WAIT,
    DRAIN_TIME,
    LINGER,
    AUTOSCALE,
    SCHEDULE,
    CANARY,
    MAX_ERRORS,
    PLACE,
    VOLUME_SHARING,
    ROUTE,
    TIME_LIMIT,
    UNHEALTHY_ACTION,
    *ACCESS_OPTIONS,
    STANDBY,
    *BACKUP_OPTIONS,
)


_BY_WORD: Final = {
    **{each.name: each for each in LABELLED_OPTIONS},
    "allow-list": ALLOW_FROM,
    "autoscaling": AUTOSCALE,
    "backup-db": BACKUP_DATABASE,
    "canaries": CANARY,
    "canary": CANARY,
    "cron": SCHEDULE,
    "crontab": SCHEDULE,
    "drain": DRAIN_TIME,
    "max-errors": MAX_ERRORS,
    "placement": PLACE,
    "route-auth": ROUTE_LOGIN,
    "routing": ROUTE,
    "scheduling": SCHEDULE,
    "unhealthy": UNHEALTHY_ACTION,
}
"""The names of the options, and other words that people take for them."""

_WORDS_FOR_LIMITS: Final = {
    r"(route|ip)?(allow|whitelist|restrict|sourcerange).*|ipfilter|(only|accept|permit)from": ALLOW_FROM,
    r"(route|ip)?(deny|blacklist|blocklist).*": ROUTE_DENY,
    r"(route)?ratelimit(s|ing)?|route(rate|limit)": ROUTE_RATE_LIMIT,
    r"(route|http)?(basic)?(auth|authbasic|authentication|login|htpasswd|password)s?"
    r"|route(user|login|auth|cred).*": ROUTE_LOGIN,
    r"backups?(schedule|cron|crontab)|scheduledbackups?": BACKUP,
}
"""What people and other tools call these, without hyphens. Similarity would not do: `logging` is nearly `login`."""

_SIMILARITY_MIN = 0.8  # a letter too many or too few, or two that are swapped
_OWN_LABEL = re.compile(r"(?:x-)?covey[._-](.*)", re.IGNORECASE)


def option_like(name: str) -> LabelledOption | None:
    """Return the option that has this name or nearly this one, which is what follows `x-` or `covey.`."""
    word = re.sub("[_.]", "-", name.lower()).removeprefix("covey-")
    for pattern, option in _WORDS_FOR_LIMITS.items():
        if re.fullmatch(pattern, word.replace("-", "")):
            return option
    return next((_BY_WORD[each] for each in get_close_matches(word, _BY_WORD, 1, _SIMILARITY_MIN)), None)


def misspelled_labels(labels: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the labels that are nearly those of options, each with the right one."""
    for label in labels:
        own = _OWN_LABEL.fullmatch(label)
        if own and (option := option_like(own[1])) and label != option.label:
            yield label, option.label
        elif (
            own and label != SECRET_ENV_LABEL and get_close_matches(label.lower(), [SECRET_ENV_LABEL], 1, 0.9)
        ):
            yield label, SECRET_ENV_LABEL


def follow_labels(spec: ServiceSpec, labels_before: Mapping[str, str]) -> ServiceSpec:
    """Set the options whose labels were added, changed or removed."""
    for option in LABELLED_OPTIONS:
        if spec.labels.get(option.label) != labels_before.get(option.label):
            spec = option.put(spec, option.labelled(spec.labels))
    return spec
