"""The settings that protect a service, and which of them a rollback keeps (ADR 77). Pure.

A *statement* is what a spec says of one: its entries or a digest of its value, `ENDED` if a label turns it off, or else
nothing. A revision has those of the files that last deployed its service. So another value was set by hand.

A rollback never brings back `none` for backups. An earlier, narrower list returns, and so does an earlier command or
database of backups, unless a flag has overridden the files. Backups and a standby that came with a service's first
volume leave with it. A rollback of a service is refused if it would change nothing else.
"""

import hashlib
import shlex
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.backup_schedules import DEFAULT, declines_backups, takes_default
from covey.model.backups import policy_text
from covey.model.networks import predefined
from covey.model.objects import DeployedProtections, Revision
from covey.model.quantity import duration_text
from covey.model.routing.access import admitted_anew
from covey.model.routing.client_rules import entry_path
from covey.model.specs import ServiceSpec
from covey.model.standbys import covered_mounts
from covey.parse import labelled_options as options
from covey.parse.labelled_options import LabelledOption
from covey.validation.backups import check_backup
from covey.validation.standbys import check_standby

ENDED: Final = "none"
_DIGEST_CHARS = 12


@dataclass(frozen=True, slots=True)
class ProtectingSetting:
    """One such setting. `field` is its name in `DeployedProtections`, and `off` the word that ends it.

    `values` reads its `options` from a spec, and `text` writes one of those as its flag takes it. A list whose
    flag adds entries has an `entry_key`: an entry replaces another with the same key.
    """

    field: str
    noun: str
    options: tuple[LabelledOption, ...]
    off: str
    values: Callable[[ServiceSpec], tuple[Any, ...]]
    text: Callable[[Any], str] = str
    entry_key: Callable[[str], str] | None = None

    def is_set(self, spec: ServiceSpec) -> bool:
        """Tell whether a spec has it."""
        return any(self.values(spec))

    def is_labelled(self, spec: ServiceSpec) -> bool:
        """Tell whether a spec has a label for it."""
        return any(each.label in spec.labels for each in self.options)

    def statement(self, spec: ServiceSpec) -> str:
        """Return what a spec says of it."""
        if self.is_set(spec) and self.entry_key:
            return " ".join(sorted(self.values(spec)[0]))
        if self.is_set(spec):
            return hashlib.sha256(msgspec.json.encode(self.values(spec))).hexdigest()[:_DIGEST_CHARS]
        return ENDED if self.is_labelled(spec) else ""

    def as_labelled(self, spec: ServiceSpec) -> ServiceSpec:
        """Return a spec with the setting that its labels have."""
        for option in self.options:
            spec = option.put(spec, option.labelled(spec.labels))
        return spec

    def merged(self, said: str, wanted: ServiceSpec, present: ServiceSpec) -> ServiceSpec:
        """Return `wanted` with the entries of `present`, changed as the files have changed since they `said` that."""
        assert self.entry_key is not None, "only lists have entries"
        key, had, (files,), (has,) = (
            self.entry_key,
            set(said.split()),
            self.values(wanted),
            self.values(present),
        )
        added, removed = [each for each in files if each not in had], had.difference(files)
        replaced = set(map(key, added))
        entries = (*(e for e in has if e in added or not (e in removed or key(e) in replaced)),)
        entries += tuple(each for each in added if each not in has)
        return self.options[0].put(wanted, entries) if entries and set(entries) != set(files) else wanted

    def stated(self, deployed: DeployedProtections | None) -> str:
        """Return what the files have said of it."""
        return getattr(deployed, self.field) if deployed else ""

    def copied(self, source: ServiceSpec, spec: ServiceSpec) -> ServiceSpec:
        """Return `spec` with the setting of `source`. Its label comes along, so that Docker's clients can change it."""
        labels = dict(spec.labels)
        for option, value in zip(self.options, self.values(source), strict=True):
            spec = option.put(spec, value)
            labels.pop(option.label, None)
            labels |= {option.label: source.labels[option.label]} if option.label in source.labels else {}
        return replace(spec, labels=labels)

    def ending(self, pattern: str) -> str:
        """Say how to end it: `pattern` with the word for that. Backups may also fall back to the cluster's schedule."""
        return " or ".join(map(pattern.format, (DEFAULT, self.off) if self is BACKUPS else (self.off,)))

    def flags(self, spec: ServiceSpec) -> str:
        """Return the flags that give a service the setting of a spec."""
        off = DEFAULT if self is BACKUPS and not declines_backups(spec) else self.off
        # These flags add to what the service has.
        first = f"--{self.options[0].name} {off} " if self.entry_key and self.is_set(spec) else ""
        return first + " ".join(
            f"--{option.name} {shlex.quote(self.text(value) if value else off)}"
            for option, value in zip(self.options, self.values(spec), strict=True)
        )


ALLOW_LIST: Final = ProtectingSetting(
    "allow_from", "allow list", (options.ALLOW_FROM,), "any", lambda s: (s.endpoint.allow_from,), ",".join
)
LOGIN: Final = ProtectingSetting(
    "route_login", "login", (options.ROUTE_LOGIN,), "none", lambda s: (s.endpoint.route_login,)
)
DENY_LIST: Final = ProtectingSetting(
    "route_deny",
    "deny list",
    (options.ROUTE_DENY,),
    "none",
    lambda s: (s.endpoint.route_deny,),
    ",".join,
    str,
)
RATE_LIMIT: Final = ProtectingSetting(
    "route_rate_limit",
    "rate limit",
    (options.ROUTE_RATE_LIMIT,),
    "none",
    lambda s: (s.endpoint.route_rate_limit,),
    ",".join,
    entry_path,
)
BACKUPS: Final = ProtectingSetting(
    "backup", "backup schedule", (options.BACKUP,), "none", lambda s: (s.backup,), policy_text
)
DUMP: Final = ProtectingSetting(
    "dump",
    "way to dump its data",
    (options.BACKUP_COMMAND, options.BACKUP_DATABASE),
    "none",
    lambda s: (s.backup_command, s.backup_database),
)
"""It belongs to the backups, but they do not end without it, and it must fit the image."""
STANDBY: Final = ProtectingSetting(
    "standby", "standby", (options.STANDBY,), "none", lambda s: (s.standby_ns,), duration_text
)
PROTECTIONS: Final = (ALLOW_LIST, LOGIN, DENY_LIST, RATE_LIMIT, BACKUPS, DUMP, STANDBY)


def differing(one: ServiceSpec, other: ServiceSpec) -> list[ProtectingSetting]:
    """List the protections in which two specs differ."""
    return [each for each in PROTECTIONS if each.values(one) != each.values(other)]


def set_by_hand(revision: Revision, deployed: Revision | None) -> list[ProtectingSetting]:
    """List the protections that no files would bring back. Release 0.8.0 has only left its last `deployed` revision."""
    stated, spec = revision.deployed_protections, revision.spec
    return [
        each
        for each in PROTECTIONS
        if each.is_set(spec)
        and each.statement(spec)
        != (each.statement(deployed.spec) if deployed and not stated else each.stated(stated))
    ]


def with_protections(
    spec: ServiceSpec, source: ServiceSpec, which: Iterable[ProtectingSetting] = PROTECTIONS
) -> ServiceSpec:
    """Return a spec with the protections of another one."""
    for each in which:
        spec = each.copied(source, spec)
    return spec


def nouns(protections: Iterable[ProtectingSetting]) -> str:
    """Name protections of a service: `its allow list and its login`."""
    return " and ".join(f"its {each.noun}" for each in protections)


def update_command(protections: Iterable[ProtectingSetting], spec: ServiceSpec) -> str:
    """Return the command that gives a service these settings of a spec."""
    return f"covey service update {' '.join(each.flags(spec) for each in protections)} {spec.name}"


def misfit(spec: ServiceSpec) -> str:
    """Say why a spec cannot have its protections; empty if it can."""
    if spec.endpoint.allow_from and predefined.kind_of(spec.task.networks) == predefined.HOST:
        return "an allow list does not apply on the host network"
    try:
        check_backup(spec)
        check_standby(spec)
    except InvalidArgument as error:
        return str(error)
    return ""


def with_protections_kept(back: Revision, current: Revision) -> Revision:
    """Return `back`, a rollback's revision, with the protections of `current` that it must not take away.

    Raises `FailedPrecondition` if it cannot have them.
    """
    changed = differing(back.spec, current.spec)
    kept = [each for each in changed if _stays(each, back.spec, current)]
    if kept and misfit(with_protections(back.spec, current.spec, kept)):
        kept = [each for each in kept if not _goes_with_its_volumes(each, back.spec, current)]
    spec = with_protections(back.spec, current.spec, kept)
    if declines_backups(spec) and takes_default(current.spec):
        spec = BACKUPS.copied(current.spec, spec)  # nor does it end the default's backups
    if kept and (why := misfit(spec)):
        raise FailedPrecondition(
            f"a rollback keeps {nouns(kept)}, which revision {back.restores} cannot have ({why}); to go back all the "
            f"same, run `{update_command(kept, back.spec)}`, and roll back with --to {back.restores}"
        )
    stated = {each.field: each.stated(back.deployed_protections) for each in changed if each not in kept}
    deployed = current.deployed_protections and replace(current.deployed_protections, **stated)
    return replace(back, spec=spec, deployed_protections=deployed)


def _stays(protection: ProtectingSetting, restored: ServiceSpec, current: Revision) -> bool:
    """The earlier setting returns if there is none now. So do a narrower list and a dump, unless they were overridden."""
    if not protection.is_set(current.spec):
        return False
    if not protection.is_set(restored) or _overrides_files(protection, current):
        return True
    if protection is ALLOW_LIST:
        return bool(admitted_anew(current.spec.endpoint.allow_from, restored.endpoint.allow_from))
    return protection is not DUMP


def _overrides_files(protection: ProtectingSetting, revision: Revision) -> bool:
    deployed, spec = revision.deployed_protections, revision.spec
    is_other = deployed is not None and protection.stated(deployed) != protection.statement(spec)
    return is_other and not protection.is_labelled(spec)


def _goes_with_its_volumes(protection: ProtectingSetting, restored: ServiceSpec, current: Revision) -> bool:
    """Backups and a standby that came with a volume leave with it. The check for data decides whether that may go."""
    if protection not in (BACKUPS, DUMP, STANDBY) or _overrides_files(protection, current):
        return False
    is_needless = not (covered_mounts if protection is STANDBY else saved_mounts)(restored)
    return is_needless or (protection is not STANDBY and BACKUPS.is_set(restored))
