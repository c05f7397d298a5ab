"""Checks the settings of a service's backups."""

from covey.model.backups import policy_text
from covey.model.names import listed
from covey.model.specs import Mount, Retention, ServiceSpec
from covey.model.states import MountKind
from covey.model.volumes import local_mounts

from .errors import invalid
from .schedules import check_times, step_doubts


def check_backup(spec: ServiceSpec) -> None:
    """Check that a service with backups has times for them, and something to save."""
    command = spec.backup_command
    if "\0" in command or command != command.strip():
        raise invalid("backup-command", command, "has a NUL, or spaces at its ends; remove them")
    if (policy := spec.backup) is None:
        return
    text = policy_text(policy)
    if spec.one_off is not None:
        raise invalid("backup", text, "is not for one-off tasks; use a service")
    check_times("backup", policy.schedule)
    if command and spec.mode.kind.job:
        raise invalid(
            "backup-command",
            command,
            "needs a task that keeps running; leave it out to save the job's volumes",
        )
    if not command and not saved_mounts(spec):
        left = f" ({listed(left_out)})" if (left_out := _left_out(spec)) else ""
        raise invalid(
            "backup",
            text,
            f"has nothing to save, since the service writes to no named local volume{left}; mount one, or give a "
            "backup-command",
        )


def saved_mounts(spec: ServiceSpec) -> list[Mount]:
    """List the mounts whose volumes the backups of a service are of."""
    return [mount for mount in local_mounts(spec) if not mount.read_only]


def backup_doubts(spec: ServiceSpec) -> list[str]:
    """Say what the backups of a service do not do, although one might think so."""
    if (policy := spec.backup) is None:
        return ["backup-command has no effect without times; add --backup"] if spec.backup_command else []
    doubts = step_doubts(policy.schedule.cron)
    if not spec.backup_command and (left_out := _left_out(spec)):
        doubts.append(f"not saved: {'; '.join(left_out)}")
    if policy.external_data and not spec.backup_command:
        doubts.append("data=external has no effect without --backup-command")
    if policy.keep == Retention():
        doubts.append("all backups are kept for ever; add settings like keep-daily=7 to remove old ones")
    return doubts


def _left_out(spec: ServiceSpec) -> list[str]:
    saved = {mount.source for mount in saved_mounts(spec)}
    return [
        f"{mount.target} is {why}"
        for mount in spec.task.container.mounts
        if (mount.kind is not MountKind.VOLUME or mount.source not in saved) and (why := _why_left_out(mount))
    ]


def _why_left_out(mount: Mount) -> str:
    if mount.kind is MountKind.BIND:
        return "" if mount.read_only else "a bind mount"
    if mount.kind is not MountKind.VOLUME:
        return ""
    if not mount.source:
        return "an anonymous volume"
    return "read-only" if mount.read_only else "a volume on a file server, in memory or of one task"
