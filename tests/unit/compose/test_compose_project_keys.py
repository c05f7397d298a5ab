"""What counts in a project as it does in Compose, and how several files and odd ones are read."""

import pytest

from cli.compose import LoadedStack, convert, write_stack
from covey.errors import InvalidArgument
from covey.model.specs import Autoscale, NetworkAttachmentSpec, ServiceSpec
from covey.model.templates import template
from tests.support.stacks.stack_files import load, problems, project, reader, refusals, specs, web


def of(loaded: LoadedStack, key: str = "web") -> ServiceSpec:
    return next(each for each in specs(loaded).services if each.name == f"shop_{key}")


def said(loaded: LoadedStack) -> str:
    return "\n".join(map(str, loaded.warnings))


ALL_KEYS = web("entrypoint: [], stdin_open: true, links: ['db:database']")


def test_the_keys_count_in_a_project_and_all_but_stdin_open_in_a_stack() -> None:
    loaded = project(ALL_KEYS)
    container = of(loaded).task.container
    assert (container.command, container.open_stdin, said(loaded)) == (("",), True, "")
    assert [each.service for each in of(loaded).depends_on] == ["shop_db"]
    assert of(loaded, "db").task.networks[0].aliases == ("database", "db")
    assert specs(project(write_stack(loaded.stack))) == specs(loaded)
    assert specs(load(ALL_KEYS)) == specs(load(web("entrypoint: '', links: ['db:database']")))
    assert (of(load(ALL_KEYS)).task.container.command, len(load(ALL_KEYS).warnings)) == (("",), 1)
    assert of(load(ALL_KEYS), "db").task.networks[0].aliases == ("database", "db")
    assert specs(load(web("links: [db, 'db:db']"))) == specs(load(web("")))


def test_an_override_removes_an_entrypoint_and_closes_the_input() -> None:
    loaded = project(
        web("entrypoint: [a], stdin_open: true"), "services: {web: {entrypoint: '', stdin_open: false}}"
    )
    assert (of(loaded).task.container.command, of(loaded).task.container.open_stdin) == (("",), False)


def test_a_service_without_a_network_needs_no_grant_and_publishes_nothing() -> None:
    loaded = project(web("network_mode: none, ports: ['80:80'], container_name: w"))
    spec = of(loaded)
    assert (spec.task.networks, spec.grants, spec.endpoint.ports) == (
        (NetworkAttachmentSpec("none"),),
        (),
        (),
    )
    assert "ports: this has no effect with network_mode: none" in said(loaded)


@pytest.mark.parametrize(
    "more", ["networks: [default]", "x-route: a.test", "deploy: {labels: {covey.route: a.test}}"]
)
def test_what_needs_a_network_beside_none_is_refused(more: str) -> None:
    (refusal,) = refusals(project(web(f"network_mode: none, {more}")))
    assert "network_mode: none and" in refusal


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (web("links: ['db:x']", "links: ['web:x']"), "it refers to db and web"),
        (web("links: ['db:web']"), "it refers to db and web"),
        (web("links: ['db:-x']"), "it is not a DNS name"),
        (web("links: ['nosuch:x']"), "the files have no service 'nosuch'"),
        (web("links: ['db:x']", "network_mode: host"), "share no network"),
    ],
)
def test_a_link_that_cannot_count_gives_no_name(text: str, why: str) -> None:
    loaded = project(text)
    if "refers to" in why:  # the name might lead to the wrong service
        assert why in refusals(loaded)[0]
    else:
        assert of(loaded, "db").task.networks[0].aliases == ("db",)
        assert why in said(loaded)


def test_a_link_keeps_the_condition_of_a_dependency() -> None:
    loaded = project(web("links: [db], depends_on: {db: {condition: service_healthy}}"))
    assert loaded.stack.services["web"].depends_on["db"].condition == "service_healthy"


@pytest.mark.parametrize(
    ("value", "filled"),
    [
        ("{{range .}}{{.Message}}{{end}}", None),
        ('{"a":{{{ x }}} {{- .Name -}} {{', None),
        ("{{.Task.Slott}}", None),
        ("slot-{{.Task.Slot}}", "slot-3"),
        ('{{"{{"}}.A}}', "{{.A}}"),
    ],
)
def test_a_variable_is_text_unless_it_is_a_template_of_ours(value: str, filled: str | None) -> None:
    loaded = project(web(f"environment: {{T: '{value}'}}"))
    (variable,) = of(loaded).task.container.env
    assert template.expand("env", variable, template.Facts(task_slot="3")) == f"T={filled or value}"
    assert ("so it is kept as text" in said(loaded)) == ("Slott" in value)


def test_a_stack_is_told_how_to_keep_braces() -> None:
    with pytest.raises(InvalidArgument, match=r'write \{\{"\{\{"\}\}'):
        specs(load(web("environment: {T: '{{range .}}'}")))


SECRETS = """
services:
  db: {image: db, secrets: [empty]}
  web: {image: web, secrets: [unset]}
  tool: {build: {secrets: [token]}, profiles: [tools]}
secrets: {empty: {file: empty}, unset: {environment: A}, token: {environment: B}, other: {external: true}}
"""


def test_a_project_reads_only_the_secrets_that_it_mounts() -> None:
    found = specs(project(SECRETS, named=("db",)), {"empty": ""})
    assert ([(each.spec.name, each.data) for each in found.files], found.external_files) == (
        [("shop_empty", b"")],
        (),
    )
    with pytest.raises(InvalidArgument, match=r"^[^\n]*secrets.unset: the variable A is not set[^\n]*$"):
        specs(project(SECRETS), {"empty": ""})


SCALED = web("x-autoscale: {min: 2, max: 10, connections: 100}")


@pytest.mark.parametrize(
    ("later", "meant"),
    [
        ("{max: 4}", (2, 4, 100)),
        ("{min: 1, max: 4, connections: 5}", (1, 4, 5)),
        ("{min: !reset 1}", (1, 10, 100)),
        ("!override {max: 4, connections: 5}", (1, 4, 5)),
        ("'max=4,connections=5'", (1, 4, 5)),
        ("{max: 1}", (1, 1, 100)),
        ("", (2, 10, 100)),
    ],
)
def test_maps_of_autoscaling_are_merged(later: str, meant: tuple[int, int, int]) -> None:
    override = f"services: {{web: {{x-autoscale: {later} }}}}"
    extending = f"services: {{web: {{extends: {{file: base.yml, service: web}}, x-autoscale: {later} }}}}"
    for loaded in (project(SCALED, override), load(SCALED, override), load(extending, base_yml=SCALED)):
        assert of(loaded).autoscale == Autoscale(
            min_replicas=meant[0], max_replicas=meant[1], connections=meant[2]
        )
        assert ("the earlier min, 2, is above this max" in said(loaded)) == (later == "{max: 1}")


def test_files_may_be_empty_unless_all_are() -> None:
    assert specs(project(web(""), "# services:\n")) == specs(project("", web("")))
    assert load(web("") + "include: [a.yml]", "", a_yml="# none").stack == load(web("")).stack
    assert problems("", "# none") == ["1.yml is empty; add services to it"]


def test_a_name_that_is_too_long_names_the_flag_that_shortens_it() -> None:
    loaded = project("services: {thumbnail-worker-for-large-panorama-pictures: {image: a}}")
    with pytest.raises(InvalidArgument, match=r"it has 65 characters; use up to 63; .* shorter one with -p"):
        convert(loaded, "family-photo-archive", reader({}))


def test_a_dependency_that_is_not_there() -> None:
    assert "no service 'dbb', so nothing waits for it; did you mean db?" in said(
        project(web("depends_on: [dbb]"))
    )
    assert "no profile of 'db' is enabled" in said(project(web("depends_on: [db]", "profiles: [x]")))
    optional = project(
        web("depends_on: {db: {condition: service_started, required: false}}", "profiles: [x]")
    )
    assert (said(optional), of(optional).depends_on) == ("", ())
    assert "required: false" in write_stack(optional.stack)


def test_a_label_that_is_nearly_ours_is_refused() -> None:
    assert "did you mean covey.route?" in refusals(load(web("deploy: {labels: {covey.routes: a.test}}")))[0]
    assert (
        "did you mean covey.schedule, in deploy.labels?" in refusals(load(web("labels: [Covey.Cron=a]")))[0]
    )
    assert not refusals(load(web("deploy: {labels: {covey.route: a.test, covey.team: a, routes: b}}")))
