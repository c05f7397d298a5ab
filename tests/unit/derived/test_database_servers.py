"""What counts as a database server, and which mounts hold its files."""

import pytest
from msgspec.structs import replace

from covey.derived.database_servers import Evidence, database_server
from covey.model.objects import MountInspection, Task, TaskStatus
from covey.model.specs import ContainerSpec, Mount, Placement, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.model.updates.task_changes import needs_new_tasks

PGDATA = "/var/lib/postgresql/data"


def service(image: str, *mounts: str, sharing: str = "", env: tuple[str, ...] = ()) -> ServiceSpec:
    """Mounts are written `SOURCE:TARGET[:ro]`; a source that is a path is bound."""
    parsed = tuple(
        Mount(
            kind=MountKind.BIND if source.startswith("/") else MountKind.VOLUME,
            source=source,
            target=target,
            read_only=bool(rest),
        )
        for source, target, *rest in (each.split(":") for each in mounts)
    )
    container = ContainerSpec(image=image, mounts=parsed, env=env)
    return ServiceSpec(
        name="db", task=TaskSpec(container=container, placement=Placement(volume_sharing=sharing))
    )


def seen(database: str, inspection: MountInspection | None) -> list[Task]:
    return [Task(slot=1, status=TaskStatus(database=database, inspection=inspection))]


def verdict(spec: ServiceSpec, tasks: list[Task] | None = None) -> tuple[str, Evidence, list[str]] | None:
    server = database_server(spec, tasks or [])
    return server and (server.title, server.evidence, [each.source for each in server.mounts])


@pytest.mark.parametrize("source", ["data", "/srv/data"])
def test_volumes_and_bind_mounts_count_alike(source: str) -> None:
    mounts = (f"{source}:{PGDATA}", "dumps:/dumps")
    declared = replace(service("own", *mounts), backup_database="postgres")
    assert verdict(declared) == ("PostgreSQL", Evidence.DECLARATION, [source])
    assert verdict(service("host:5000/postgres:16@sha256:0", *mounts)) == (
        "PostgreSQL",
        Evidence.NAME,
        [source],
    )
    assert verdict(service("own", *mounts)) == ("PostgreSQL", Evidence.PATH, [source])
    assert verdict(service("own", f"{source}:{PGDATA}:ro")) is None


def test_files_are_certain_only_together_with_the_server_program() -> None:
    spec, files = service("shop-mongo", "data:/d", "logs:/logs"), MountInspection(database_targets=("/d",))
    assert verdict(spec) is None
    assert verdict(spec, seen("MongoDB", files)) == ("MongoDB", Evidence.FILES, ["data"])
    served = seen("MongoDB", replace(files, runs_server=True))
    assert verdict(spec, served) == ("MongoDB", Evidence.PROGRAM, ["data"])
    assert verdict(spec, seen("MongoDB", None)) == ("MongoDB", Evidence.FILES, ["data", "logs"]), (
        "an older node"
    )


def test_a_folder_that_cannot_be_read_counts_only_with_the_name_or_the_path() -> None:
    closed = seen("", MountInspection(unreadable_targets=("/d",)))
    assert verdict(service("own", "nfs:/d"), closed) is None
    assert verdict(service("postgres:16", "nfs:/d"), closed) == ("PostgreSQL", Evidence.NAME, ["nfs"])
    assert verdict(service("postgres:16", "nfs:/d"), seen("", None)) == ("PostgreSQL", Evidence.NAME, ["nfs"])
    assert verdict(service("postgres:16", "nfs:/d"), seen("", MountInspection())) == (
        "PostgreSQL",
        Evidence.NAME,
        [],
    )


def test_a_variable_names_the_mount_with_the_files() -> None:
    spec = service("postgres", "data:/d", "dumps:/dumps", env=("PGDATA=/d/16",))
    assert verdict(spec) == ("PostgreSQL", Evidence.NAME, ["data"])


def test_an_application_with_sqlite_is_no_server() -> None:
    assert verdict(replace(service("gitea", "data:/data"), backup_database="sqlite:/data/gitea.db")) is None


def test_exclusive_declares_any_program() -> None:
    spec = service("nats", "data:/d", "/srv/more:/more", sharing="exclusive")
    assert verdict(spec) == ("a database", Evidence.DECLARATION, ["data", "/srv/more"])
    members = service("nats", "data-{{.Task.Slot}}:/d", "logs:/logs", sharing="exclusive")
    assert verdict(members) == ("a database", Evidence.DECLARATION, ["data-{{.Task.Slot}}"])
    plain, separate = (
        service("nats", "data:/d", "/srv/more:/more", sharing=each) for each in ("", "separate")
    )
    assert needs_new_tasks(plain, spec)
    assert not needs_new_tasks(plain, separate)
