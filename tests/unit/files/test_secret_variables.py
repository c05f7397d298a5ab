"""Secrets as environment variables: how people ask for them, what managers refuse, and what agents make of them."""

import pytest
from msgspec.structs import replace

from agent.runtime.runtime import SecretVariable
from agent.tasks.events import AssignmentsReceived, CreateContainer
from agent.tasks.task_files import FetchedFile, secret_variables
from cli.show.files import variable_warnings as warnings_of_update
from cli.spec.apply_options import update_spec
from covey import docker_json, limits
from covey.client.views import ServiceDetail
from covey.docker_json.containers import DockerFileTarget, DockerSecretReference
from covey.docker_json.parse.services import new_service, updated_service
from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL
from covey.model.difference import flat
from covey.model.objects import Node
from covey.model.one_offs import like
from covey.model.specs import ContainerSpec, FileReference, LogConfig, ServiceSpec, TaskSpec
from covey.model.states import TaskState
from covey.model.templates.secret_variables import SECRET_ENV_LABEL
from covey.model.templates.template import Facts
from covey.model.updates.stable_revision import current_revision
from covey.parse.file_references import file_reference
from covey.parse.labelled_options import misspelled_labels
from covey.validation.containers import check_references
from manager.control.files.changes import create_file
from manager.control.files.references import variable_warnings
from manager.control.services.changes import create_service, roll_back_service, update_service
from manager.control.services.older_clients import with_unknown_fields
from tests.support.agents.task_host import TaskHost, full, revision, task
from tests.support.planners.file_store import DB, RNG, FileStore

PASSWORD = FileReference("db", "db", env="DB_PASSWORD")
LONGEST = limits.variable_bytes_max - len("DB_PASSWORD=") - 1
BAD_DATA = [
    pytest.param(b"sesame\0open", "null byte; encode it", id="null byte"),
    pytest.param(b"sesame\xff", "not UTF-8 text; encode it", id="no text"),
    pytest.param(b"sesame".ljust(LONGEST + 1), f"can have {LONGEST}; make it shorter", id="too long"),
]


def web(*secrets: FileReference, labels: dict[str, str] | None = None) -> ServiceSpec:
    return ServiceSpec("web", labels or {}, TaskSpec(ContainerSpec(image="img:1", secrets=secrets)))


def world_with(data: bytes) -> FileStore:
    world = FileStore()
    world.do(create_file, DB, data, RNG, 1)
    return world


def stored(world: FileStore) -> ServiceSpec:
    return current_revision(world.tables, world.service()).spec


# --- asking for them -------------------------------------------------------------------------------


def test_the_flag_gives_a_variable_which_is_shown_by_its_name() -> None:
    assert file_reference("source=db,env=DB_PASSWORD") == PASSWORD
    assert flat(web(replace(PASSWORD, version=2)))["secret db"] == "version 2 as variable DB_PASSWORD"


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("source=db,env=", "is not the name of a variable"),
        ("source=db,env=1A", "is not the name of a variable"),
        ("source=db,env=A=sesame", "is not the name of a variable"),
        ("source=db,env=A,target=a", "leave target out"),
        ("mode=0444,source=db,env=A", "leave mode out"),
    ],
)
def test_a_wrong_flag_is_refused(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said) as refused:
        file_reference(text)
    assert "sesame" not in str(refused.value)


@pytest.mark.parametrize(
    ("container", "said"),
    [
        (ContainerSpec(secrets=(PASSWORD,), env=("DB_PASSWORD=sesame",)), "is a plain variable too"),
        (ContainerSpec(secrets=(PASSWORD, replace(PASSWORD, file="other"))), "is given twice"),
        (ContainerSpec(secrets=(replace(PASSWORD, uid=1),)), "has no owner and no mode"),
        (ContainerSpec(secrets=(replace(PASSWORD, env="A=sesame"),)), "is not the name of a variable"),
        (ContainerSpec(configs=(PASSWORD,)), "config db cannot be a variable"),
    ],
)
def test_managers_refuse_a_variable_that_cannot_be(container: ContainerSpec, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said) as refused:
        check_references(container)
    assert "sesame" not in str(refused.value)


def test_a_secret_can_be_a_file_and_several_variables() -> None:
    check_references(ContainerSpec(secrets=(FileReference("db"), PASSWORD, replace(PASSWORD, env="B"))))


def test_updates_replace_a_variable_by_its_name_and_remove_it_with_its_secret() -> None:
    other, file = FileReference("new", "new", env="DB_PASSWORD"), FileReference("db", "db")
    assert update_spec(web(file, PASSWORD), {"secret_add": [other]}) == web(file, other)
    assert update_spec(web(file, PASSWORD), {"secret_rm": ["db"]}) == web()


def test_a_task_like_the_service_has_the_variable() -> None:
    assert like(web(PASSWORD)).task.container.secrets == (PASSWORD,)


def test_an_older_client_which_drops_the_field_keeps_the_variable() -> None:
    world, file = world_with(b"one"), FileReference("db", "db")
    world.do(create_service, web(file, PASSWORD), RNG)
    sent = web(*(replace(each, env="") for each in stored(world).task.container.secrets))
    assert with_unknown_fields(world.tables, sent, 0).task == stored(world).task
    assert with_unknown_fields(world.tables, sent, FEATURE_LEVEL) == sent


# --- Docker's clients ------------------------------------------------------------------------------


def through_docker(spec: ServiceSpec, *targets: tuple[str, str], label: str | None = None) -> ServiceSpec:
    """Update a service as a client does that sends these secrets, each with its target."""
    read = docker_json.service_spec(spec)
    secrets = tuple(
        DockerSecretReference(DockerFileTarget(target, "0", "0", 0o444), name, name)
        for name, target in targets
    )
    assert read.TaskTemplate.ContainerSpec is not None
    template = replace(
        read.TaskTemplate, ContainerSpec=replace(read.TaskTemplate.ContainerSpec, Secrets=secrets)
    )
    labels = {} if label is None else {SECRET_ENV_LABEL: label}
    return updated_service(spec, replace(read, TaskTemplate=template, Labels=labels), {})


def variables(spec: ServiceSpec) -> list[tuple[str, str]]:
    return [(each.name, each.env) for each in spec.task.container.secrets]


def test_the_label_makes_variables_of_targets_until_it_is_removed() -> None:
    files = web(FileReference("db", "db", target="A"), FileReference("B", "B"), FileReference("c", "c"))
    labelled = replace(files, labels={SECRET_ENV_LABEL: "A, B"})
    created = new_service(docker_json.service_spec(labelled), {})
    assert variables(created) == [("db", "A"), ("B", "B"), ("c", "")]
    assert variables(update_spec(files, {"label_add": [(SECRET_ENV_LABEL, "A B")]})) == variables(created)
    targets = (("db", "A"), ("B", "B"), ("c", "c"))
    assert through_docker(created, *targets, label="A, B") == created
    assert variables(through_docker(created, *targets, label="B")) == [("db", ""), ("B", "B"), ("c", "")]
    assert variables(through_docker(created, ("c", "c"), label="A, B")) == [("c", "")]


def test_a_wrong_label_is_named() -> None:
    with pytest.raises(InvalidArgument, match="no secret of the service has the target 'DB_PASSWORT'"):
        through_docker(web(PASSWORD), ("db", "DB_PASSWORD"), label="DB_PASSWORT")
    assert list(misspelled_labels(["covey.secret_env", SECRET_ENV_LABEL])) == [
        ("covey.secret_env", SECRET_ENV_LABEL)
    ]


def test_a_variable_stays_one_when_dockers_clients_change_the_secrets() -> None:
    spec = web(replace(PASSWORD, version=1))
    added = through_docker(spec, ("key", "key"), ("db", "DB_PASSWORD"))
    assert added.task.container.secrets[1] == spec.task.container.secrets[0]
    assert variables(through_docker(spec, ("db2", "DB_PASSWORD"))) == [("db2", "DB_PASSWORD")]
    assert variables(through_docker(spec)) == []


def test_dockers_clients_tell_a_variable_from_a_file_with_its_name() -> None:
    spec = web(FileReference("A", "A"), FileReference("A", "A", env="A"))
    file, variable = ("A", "/run/secrets/A"), ("A", "A")
    assert variables(through_docker(spec, variable, file)) == [("A", "A"), ("A", "")]
    assert variables(through_docker(spec, file)) == [("A", "")]


# --- managers --------------------------------------------------------------------------------------


@pytest.mark.parametrize(("data", "said"), BAD_DATA)
def test_data_that_no_variable_can_have_is_refused_without_showing_it(data: bytes, said: str) -> None:
    world = world_with(data)
    with pytest.raises(
        InvalidArgument, match=f"secret db cannot be the variable DB_PASSWORD: .*{said}"
    ) as refused:
        world.do(create_service, web(PASSWORD), RNG)
    assert "sesame" not in str(refused.value)
    world.do(create_service, web(FileReference("db")), RNG)
    with pytest.raises(InvalidArgument, match=said):
        world.do(update_service, world.service().id, world.service().meta.version, web(PASSWORD), RNG)


@pytest.mark.parametrize("options", [{}, {"roll": False}, {"revoke": True}])
@pytest.mark.parametrize(("data", "said"), BAD_DATA)
def test_such_data_is_no_new_version_either(data: bytes, said: str, options: dict[str, bool]) -> None:
    world = world_with(b"one")
    world.do(create_service, web(PASSWORD), RNG)
    with pytest.raises(InvalidArgument, match=f"service web: secret db .*{said}") as refused:
        world.renew(data, **options)
    assert "sesame" not in str(refused.value)
    assert world.renew(b"x" * LONGEST) == ["web"]
    assert world.pins() == [("db", 2)]


def test_a_service_is_not_updated_to_such_a_version_later() -> None:
    world = world_with(b"one")
    world.do(create_service, web(PASSWORD), RNG)
    assert world.renew(b"\0", roll=False, together={"web"}) == []
    with pytest.raises(InvalidArgument, match="null byte"):
        world.renew(b"\0")


def test_a_rollback_does_not_put_such_data_in_place_of_a_revoked_version() -> None:
    world = world_with(b"one")
    world.do(create_service, web(PASSWORD), RNG)
    world.do(update_service, world.service().id, world.service().meta.version, web(FileReference("db")), RNG)
    world.renew(b"\0", revoke=True)
    with pytest.raises(FailedPrecondition, match=r"was revoked, and secret db .* null byte"):
        world.do(roll_back_service, world.service().id, world.service().meta.version, 1, RNG, now_ns=3)


def test_the_variables_of_a_container_have_a_limit_together() -> None:
    world = world_with(b"x" * 120_000)
    with pytest.raises(InvalidArgument, match="1080000 bytes together"):
        world.do(create_service, web(*(replace(PASSWORD, env=f"V{number}") for number in range(9))), RNG)


@pytest.mark.parametrize(
    ("data", "warned"),
    [(b"sesame\n", True), (b"sesame\r\n", True), (b"sesame", False), (b"BEGIN\nEND\n", False)],
)
def test_a_final_line_end_gets_one_warning(data: bytes, warned: bool) -> None:
    world = world_with(data)
    warnings = variable_warnings(world.tables, web(PASSWORD), None)
    assert ["secret db ends with a newline" in each and "sesame" not in each for each in warnings] == [
        True
    ] * warned
    assert variable_warnings(world.tables, web(FileReference("db")), None) == []
    world.do(create_service, web(PASSWORD), RNG)
    assert variable_warnings(world.tables, stored(world), stored(world)) == []
    detail = ServiceDetail(service=world.service(), revision=current_revision(world.tables, world.service()))
    assert warnings_of_update(world.secret().id, data, [detail]) == warnings


# --- agents ----------------------------------------------------------------------------------------


def test_only_the_runtime_gets_the_value() -> None:
    """Log options such as `env` read the container's variables, and are saved."""
    host, log = TaskHost(), LogConfig("fluentd", {"env-regex": ".*", "tag": "{{.ContainerEnv}}"})
    host.settle()
    secrets = (FileReference("f1", "db", 1, env="HOSTNAME"),)
    message = full(task("t1", TaskState.RUNNING), revisions=[revision(secrets=secrets, log=log)])
    host.step(AssignmentsReceived(replace(message, changed=replace(message.changed, nodes=(Node(id="n1"),)))))
    while not isinstance(create := host.pending["t1"], CreateContainer):
        host.finish("t1")
    container = create.container
    assert container.secret_variables == (SecretVariable("HOSTNAME", "secret db {{.Task.Slot}}"),)
    assert container.files == ()
    assert container.log_origin is not None
    assert "secret db" not in repr(create)
    assert "HOSTNAME" not in repr((container.env, container.log_origin))


def test_a_value_is_not_trimmed_and_has_its_templates_filled_in() -> None:
    spec = ContainerSpec(secrets=(PASSWORD, FileReference("url", "url", env="URL")))
    fetched = [
        FetchedFile("db", 0, " ü\n".encode()),
        FetchedFile("url", 0, b'x:{{secret "db"}}@db', templated=True),
    ]
    assert [each.value for each in secret_variables(spec, fetched, Facts())] == [" ü\n", "x: ü\n@db"]


@pytest.mark.parametrize(("data", "said"), BAD_DATA)
def test_agents_refuse_what_a_template_makes_of_such_data(data: bytes, said: str) -> None:
    spec = ContainerSpec(secrets=(PASSWORD, FileReference("raw", "raw")))
    fetched = [FetchedFile("db", 0, b'{{secret "raw"}}', templated=True), FetchedFile("raw", 0, data)]
    with pytest.raises(InvalidArgument, match=said) as refused:
        secret_variables(spec, fetched, Facts())
    assert "sesame" not in str(refused.value)
