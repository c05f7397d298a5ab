"""Tests the options for secrets and configs of services, and what an update of one says."""

import pytest

from cli.show.files import FileUpdate, services_left, update_text
from cli.show.pretty import pretty
from cli.spec.apply_options import create_spec, missing_removals, update_spec
from covey.client.views import ServiceDetail
from covey.errors import InvalidArgument
from covey.model.objects import FileVersion, Revision, Service, StoredFile
from covey.model.specs import ContainerSpec, FileReference, ServiceMode, ServiceSpec, StoredFileSpec, TaskSpec
from covey.model.states import ServiceModeKind
from covey.parse.file_references import file_reference


@pytest.mark.parametrize(
    ("text", "reference"),
    [
        ("db", FileReference("db", "db")),
        ("source=db", FileReference("db", "db")),
        (
            "src=db,target=/etc/db,uid=1000,gid=50,mode=0400,version=2",
            FileReference("db", "db", 2, "/etc/db", 1000, 50, 0o400),
        ),
        (
            "source=db,mode=440",
            FileReference("db", "db", mode=0o440),
        ),  # decimal in Docker, which nobody means
        ('source=db,"target=a,b"', FileReference("db", "db", target="a,b")),
    ],
)
def test_secrets_and_configs_of_a_service(text: str, reference: FileReference) -> None:
    assert file_reference(text) == reference


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("", "'' has no source"),
        ("target=x", "has no source; write it like source=NAME,target=PATH"),
        ("source=,target=x", "source has no value"),
        ("source=db,target=", "target has no value"),
        ("db,target=x", "unknown key 'db'"),
        ("source=db,mode=0x1ff", "mode '0x1ff' is not a file mode; write one like 0440"),
        ("source=db,mode=0888", "mode '0888' is not a file mode"),
        ("source=db,mode", "mode '' is not a file mode"),
        ("source=db,uid=www", "uid 'www' is not a number; write the id of a user"),
        ("source=db,version=latest", "version 'latest' is not a number"),
        ("source=db,owner=1", "unknown key 'owner'; valid keys: source, target, uid, gid, mode and version"),
    ],
)
def test_invalid_secrets_and_configs(text: str, says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        file_reference(text)


def test_a_service_has_a_secret_at_several_paths() -> None:
    added = (FileReference("db", "db"), FileReference("db", "db", target="x"), FileReference("b", "b"))
    spec = create_spec({"name": "web", "secret": added, "config": added[:1]})
    assert spec.task.container.secrets == added
    assert spec.task.container.configs == added[:1]
    other = FileReference("db", "db", mode=0o400)
    assert update_spec(spec, {"secret_add": (other,)}).task.container.secrets == (other, *added[1:])
    assert update_spec(spec, {"secret_rm": ("db",)}).task.container.secrets == added[2:]
    (note,) = missing_removals(spec, {"secret_rm": ("c", "b")})
    assert note == "--secret-rm c: not found; the service has db, db (x), b"


DB = StoredFile("f1", spec=StoredFileSpec(name="db"), versions=(FileVersion(1), FileVersion(2)))


def user(name: str, reference: FileReference, mode: ServiceModeKind) -> ServiceDetail:
    task = TaskSpec(ContainerSpec(secrets=(reference,)))
    return ServiceDetail(
        Service(name=name), Revision(spec=ServiceSpec(name, task=task, mode=ServiceMode(mode)))
    )


def test_an_update_says_what_it_does_and_who_keeps_an_older_version() -> None:
    update = FileUpdate(DB, 3, ("web",), revoked=True)
    assert update_text(update).splitlines() == [
        "db has version 3",
        "Versions that are deleted: 1, 2",
        "Services that are updated: web",
    ]
    planned = FileUpdate(DB, 2, (), planned=True)
    assert update_text(planned).startswith("db would stay at version 2\nThis is only a plan for db.")
    old = FileReference("f1", "db", 1, "/x", mode=0o400)
    assert list(
        services_left(
            update,
            [
                user("web", old, ServiceModeKind.REPLICATED),
                user("new", FileReference("f1", "db", 3), ServiceModeKind.REPLICATED),
                user("other", FileReference("f2", "key", 1), ServiceModeKind.REPLICATED),
                user("late", old, ServiceModeKind.REPLICATED),
                user("sums", old, ServiceModeKind.REPLICATED_JOB),
            ],
        )
    ) == [
        "late keeps version 1; `covey secret update db` gives it the newest one",
        "sums keeps version 1, because every update runs a job again; `covey service update --secret-add "
        "source=db,target=/x,mode=0400 sums` gives it the newest one",
    ]


def test_a_readable_service_names_its_secrets() -> None:
    reference = FileReference("f1", "db", 2, "/x", uid=5, mode=0o400)
    assert "- db version 2 at /x owner 5:0 mode 0400" in pretty(ContainerSpec(secrets=(reference,)))
