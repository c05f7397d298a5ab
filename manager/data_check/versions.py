"""The rules `earlier-image` and `other-major`: the image of a database may be unable to read its files."""

from collections.abc import Iterator

from covey.derived.database_volumes import is_directory_chosen, major_version, server_directory, usual_volume
from covey.derived.server_programs import database_of_image
from covey.model.objects import Cluster, Service
from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.storage import mount_at
from covey.model.templates.expansion import mounted_at
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_sharing import most_replicas

from .comparison import Side

_POSTGRES = "PostgreSQL"


def earlier_image(old: Side, new: Side, path: str) -> Risk:
    """Return the risk of a rollback that gives the files at a path to another image."""
    had, gets = old.spec.task.container, new.spec.task.container
    text = (
        f"service {new.spec.name} is a database, and {had.image} has run on its files, so the earlier image "
        f"{gets.image} may be unable to read them; if so, you need a backup from before the update. Other services can "
        "go back without it, by `covey service rollback SERVICE`"
    )
    return Risk(RiskKind.EARLIER_IMAGE, new.spec.name, path, f"{gets.image} {gets.image_digest}", text)


def other_major(old: Side, new: Side, mount: Mount, *, keeps_files: bool) -> Risk | None:
    """Return the risk of another major version of PostgreSQL, if the change has one. `mount` has its files now."""
    had, gets, name = _major(old.spec), _major(new.spec), new.spec.name
    is_official = mount_at(old.spec, server_directory(_POSTGRES, old.spec) or "/") == mount
    if not (had and gets and is_official) or had == gets:
        return None
    files = f"the files of version {had} at {mount.target}"
    if keeps_files:
        text = f"service {name}: PostgreSQL {gets} cannot read {files}"
    else:
        text = f"service {name}: PostgreSQL {gets} starts empty, without {files}"
    if old.service.stopped and not keeps_files:
        text += f"; `covey restore {name} --from backup` loads its newest dump"
    elif most_replicas(old.spec) > 1 or old.spec.mode.kind.everywhere:
        text += "; move the data by a dump"
    else:
        steps = "".join(f"\n  {each}" for each in _steps(old, new, mount))
        text += f". Move the data by a dump:{steps}"
    return Risk(RiskKind.OTHER_MAJOR, name, mounted_at(mount.target), f"{gets} {keeps_files}", text)


def _major(spec: ServiceSpec) -> int:
    image = spec.task.container.image
    return major_version(image) if database_of_image(image) == _POSTGRES else 0


def _steps(old: Side, new: Side, mount: Mount) -> Iterator[str]:
    """Yield the commands of the upgrade. It fills a new volume, so the old one is the way back."""
    name, image, writers = old.spec.name, new.spec.task.container.image, " ".join(_dependents(old))
    volume, target = f"{name}-pg{_major(new.spec)}", mount.target
    if not is_directory_chosen(_POSTGRES, old.spec):
        target = usual_volume(server_directory(_POSTGRES, new.spec))
    if not any(each.backups.secret_id for each in old.view.all(Cluster)):
        yield "covey backup destination SECRET  # its --help says what the secret holds"
    yield f"covey service stop {writers or 'WRITERS'}  # and all else that writes to it"
    if old.service.stopped:
        yield f"covey service start {name}"
    if old.spec.backup is None or old.spec.backup_database != "postgres":
        schedule = "" if old.spec.backup else "--backup '@daily keep-daily=7' "
        command = "--backup-command '' " if old.spec.backup_command else ""
        yield f"covey service update {schedule}{command}--backup-database postgres {name}"
    yield f"covey backup run {name}"
    yield f"covey service stop {name}"
    removal = "" if target == mount.target else f"--mount-rm {mount.target} "
    yield (
        f"covey service update --image {image} {removal}--mount-add source={volume},target={target} "
        f"--accept-risk {name}"
    )
    yield f"covey restore {name} --from backup"
    yield f"covey service start {name} {writers or 'WRITERS'}"
    if stack := stack_of(old.spec.labels):
        key = volume.removeprefix(f"{stack}_")
        yield f"# then write the image, and the volume {key}:{target}, into the files of {stack}"
    back = (
        f"covey service rollback --to {current_revision(old.view, old.service).number} --accept-risk {name}"
    )
    yield f"# back to the old files, without later writes: {back}"


def _dependents(side: Side) -> list[str]:
    """Name the services that say that they need a database. Jobs run only when they are asked to, or are due."""
    services = (each for each in side.view.all(Service) if not (each.stopped or each.pending_delete))
    specs = (current_revision(side.view, each).spec for each in services)
    lasting = (e for e in specs if e.one_off is None and (e.schedule or not e.mode.kind.job))
    return sorted(e.name for e in lasting if any(one.service == side.spec.name for one in e.depends_on))
