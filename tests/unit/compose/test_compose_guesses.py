"""A deploy guesses no value that matters, and refuses nothing else."""

from collections.abc import Mapping, Sequence

import pytest

from cli.compose import (
    DeployScope,
    LoadedStack,
    ProjectOptions,
    StackError,
    check_convertible,
    find_project,
    load_project,
    load_stack,
)
from covey.model.templates.credentials import names_credential
from tests.support.stacks.stack_files import FOLDER, load, problems, reader


def web(keys: str, rest: str = "") -> str:
    return f"services: {{web: {{image: web, {keys}}}}}\n{rest}"


def as_stack(*texts: str, files: Mapping[str, str] = {}, shell: Mapping[str, str] = {}) -> LoadedStack:
    own = {f"{number}.yml": text for number, text in enumerate(texts, 1)}
    return load_stack(list(own), shell, reader({**own, **files}), FOLDER, deploy=DeployScope())


def as_project(
    *texts: str,
    files: Mapping[str, str] = {},
    shell: Mapping[str, str] = {},
    named: Sequence[str] = (),
    deploy: DeployScope = DeployScope(),  # noqa: B008
) -> LoadedStack:
    own = {f"{number}.yml": text for number, text in enumerate(texts, 1)}
    read = reader({**own, **files})
    return load_project(find_project(ProjectOptions(list(own)), shell, read, FOLDER), read, named, deploy)


both = pytest.mark.parametrize("deploy", [as_stack, as_project])


@both
@pytest.mark.parametrize(
    "text",
    [
        web("command: 'redis-server --requirepass ${X}'"),
        web("entrypoint: [run, $X]"),
        web("ports: ['${X}:8402:80']"),
        web("ports: [{target: 80, host_ip: $X}]"),
        web("volumes: ['${X}/data:/data']"),
        web("volumes: ['${X}:/data']"),
        web("volumes: ['data:/data']", "volumes: {data: {name: 'data${X}'}}"),
        web("secrets: [key]", "secrets: {key: {content: 'a${X}'}}"),
        web("user: $X"),
        web("x-route: 'a.test/${X}'"),
        web("deploy: {labels: ['covey.route=a.test/${X}']}"),
        web("environment: {URL: 'postgres://${U:-app}:${X}@db'}"),
        web("environment: ['REDIS_ARGS=--requirepass ${X}']"),
        web("environment: ['DSN=host=db password=${X}']"),
        web("environment: {DSN: 'Server=db;Password=\"${X}\";Database=a'}"),
        web("environment: {HEADER: 'Authorization: Bearer ${X}'}"),
        web("environment: ['BASIC_AUTH_USERS=${X}']"),
        web("configs: [a]", "configs: {a: {content: 'password: ${X}'}}"),
        web("network_mode: $X"),
        web("x-allow-from: ['10.0.0.0/8', $X]"),
        web("deploy: {labels: ['covey.allow-from=${X}']}"),
        web("networks: [back]", "networks: {back: {driver_opts: {encrypted: $X}}}"),
        web("environment: {DB_PASSWORD: $X}"),
        web("environment: ['DB_PASSWORD=${X}']"),
        web("env_file: [{path: '${X}.env', required: false}]"),
        "services: {web: {image: '${X}web'}}",
        "x-all: &all {command: $X}\n" + web("<<: *all"),
    ],
)
def test_an_unset_variable_is_refused_where_it_matters(deploy, text: str) -> None:
    with pytest.raises(StackError, match="the variable X is not set") as caught:
        deploy(text)
    assert "write ${X:-}" in str(caught.value)
    assert not [each for each in caught.value.warnings if "variable X" in each.message]


@both
@pytest.mark.parametrize(
    "texts",
    [
        [web("command: 'run ${PW:-} ${PW-} $$PW ${EMPTY}'")],
        [web("environment: [DB_PASSWORD, API_KEY=, 'TOKEN=${EMPTY}']")],
        [web("environment: {A: $KEYCLOAK_URL, TOKEN_TTL: $TOKEN_TTL}, labels: {a: $DOMAIN}")],
        [web("environment: {URL: 'postgres://${U}:${P:-}@${H}:${N}/a@b', PROXY_PASS: $PROXY_PASS}")],
        [web("environment: {A: '--requirepass ${R:-} --port ${N}', B: '--password-file ${F} --token $$T'}")],
        [web("environment: {A: 'db://h:${N}x?password=a&name=${D}', B: '--key /certs/${NAME}.pem'}")],
        [web("healthcheck: {test: 'pg_isready -U $DB_USER'}")],
        [web("x-other: {password: $PASSWORD}, expose: [$TOKEN]", "x-unused: {command: $X}")],
        ["services: {web: {image: web}, debug: {image: a, profiles: [debug], command: $X}}"],
        [web("", "volumes: {unused: {name: 'data${X}'}}")],
        [web("command: [run, $X]"), web("command: run")],
        [web("environment: ['A=${PASSWORD}']"), web("environment: {A: a}")],
        [web("volumes: ['/srv${X}:/data']"), web("volumes: ['/srv:/data']")],
        [web("ports: ['${X}:80:80']"), web("ports: !override ['80:80']")],
        [web("extends: {file: base.yml, service: good}")],
    ],
)
def test_what_matters_not_or_is_not_deployed_passes(deploy, texts: list[str]) -> None:
    base = "services: {good: {image: a}, other: {image: a, command: $X}}"
    assert "web" in deploy(*texts, files={"base.yml": base}, shell={"EMPTY": ""}).stack.services


@both
def test_later_files_replace_only_what_they_name(deploy) -> None:
    first = web("environment: {A: $A_TOKEN}, ports: ['${IP}:80:80'], volumes: ['/a${DIR}:/a']")
    with pytest.raises(StackError) as caught:
        deploy(first, web("environment: {B: b}, ports: ['81:81'], volumes: ['/b:/b']"))
    assert len(caught.value.problems) == 3


def test_one_error_names_all_variables_once() -> None:
    names = [f"V{number}" for number in range(60)]
    with pytest.raises(StackError) as caught:
        as_stack(web(f"command: [{', '.join(f'${each}' for each in names * 2)}]"))
    *lines, remedy = str(caught.value).split("\n")
    assert [line.split()[4] for line in lines] == names
    assert lines[0] == "1.yml:1:40: services.web.command.0: the variable V0 is not set"
    assert remedy.startswith("Set each variable in the shell or in .env.")


def test_reading_without_a_deploy_only_warns() -> None:
    (warning,) = load(web("command: [run, $X]")).warnings
    assert warning.message.startswith("a deploy would fail: the variable X is not set; set it")


def test_only_the_services_of_the_command_count() -> None:
    text = "services: {web: {image: a, depends_on: [db]}, db: {image: a, command: $X}, mail: {image: a}}"
    as_project(text, named=["mail"])
    as_project(text, named=["web"], deploy=DeployScope(has_dependencies=False))
    as_project(text, named=["db"], deploy=DeployScope(unused=(("services", "db", "command"),)))
    with pytest.raises(StackError, match="variable X"):
        as_project(text, named=["web"])


@both
def test_no_warning_names_a_variable_of_a_service_that_is_left_out(deploy) -> None:
    def warned(keys: str) -> list[str]:
        off = "off: {image: a, profiles: [rare], environment: {TOKEN: $T}, hostname: $H}"
        loaded = deploy(f"services: {{{off}, web: {{image: a, {keys}}}}}")
        return [each.key for each in loaded.warnings if "is not set" in each.message]

    assert warned("") == []
    assert warned("working_dir: /$H, hostname: $H") == ["services.web.working_dir"]
    assert warned("extends: 'off', profiles: !reset [], environment: {TOKEN: a}").count(
        "services.off.hostname"
    )


def test_a_credential_of_a_build_counts_only_if_something_is_built() -> None:
    loaded = as_stack(web("build: {context: ., args: {A: $NPM_TOKEN, B: $VERSION}}"))
    with pytest.raises(StackError, match="variable NPM_TOKEN") as caught:
        loaded.problems.of_builds.check()
    assert len(caught.value.problems) == 1


@both
@pytest.mark.parametrize(
    ("keys", "env"),
    [
        ("environment: [PW]", "PW=ab$hunter"),
        ("environment: {URL: $URL}", "URL=db://app:${DB_PASSWORD}@db"),
        ("environment: {URL: $URL}", "URL=db://app:${P}@db"),
        ("ports: ['${BIND}:80']", "ADDRESS=${IP}\nBIND=${ADDRESS}:80"),
        ("environment: {PW: '${PW:-default}'}", "PW=ab${hunter"),
    ],
)
def test_an_incomplete_line_of_dotenv_is_refused_where_it_is_used(deploy, keys: str, env: str) -> None:
    deploy(web(""), files={".env": env})
    with pytest.raises(StackError, match=r"\.env:1:1: ") as caught:
        deploy(web(keys), files={".env": env})
    assert "hunter" not in str(caught.value)


@pytest.mark.parametrize("line", ["PW=ab$hunter", "LEVEL=${LEVEL:?}"])
def test_an_incomplete_line_of_a_projects_env_file_is_refused(line: str) -> None:
    with pytest.raises(StackError, match=r"a\.env:1:1: "):
        as_project(web("env_file: a.env"), files={"a.env": line})


TWO_READERS = "services: {db: {image: db, env_file: .env%s}, app: {image: app, environment: %s}}"


@pytest.mark.parametrize("use", ["{A: $PW}", "[PW]", "{A: $URL}"])
def test_an_env_file_must_not_give_a_variable_two_values(use: str) -> None:
    files = {".env": 'PW="a word"\nURL=db://${PW}@db\nUNUSED=1 # note'}
    with pytest.raises(StackError, match="PW: this gets two values") as caught:
        as_stack(TWO_READERS % ("", use), files=files)
    assert "a word" not in str(caught.value)
    assert "UNUSED" not in str(caught.value)
    for loaded in (
        as_stack(TWO_READERS % (", environment: [PW, URL]", use), files=files),  # the remedy
        as_project(TWO_READERS % ("", use), files=files),
    ):
        assert loaded.stack.services["db"].environment["PW"] == "a word"


def test_each_deploy_warns_of_quotes_that_only_an_env_file_has() -> None:
    (warning,) = as_stack(TWO_READERS % ("", "{}"), files={".env": 'PW="a word"'}).warnings
    assert warning.is_risk


def test_no_warning_names_a_variable_that_environment_replaces() -> None:
    files, later = {".env": 'PW="a word"'}, "services: {db: {environment: [PW]}}"
    assert not as_stack(TWO_READERS % (", environment: [PW]", "{}"), files=files).warnings
    assert not as_stack(TWO_READERS % ("", "{}"), later, files=files).warnings
    (warning,) = as_stack(TWO_READERS % ("", "{}"), later, files={".env": 'PW="a"\nB="b"'}).warnings
    assert "other values for B;" in warning.message


def test_braces_in_a_default_are_read_as_by_compose_or_refused() -> None:
    text, shell = web("environment: {A: '${JSON:-{}}'}"), {"JSON": "[]"}
    assert as_project(text, shell=shell).stack.services["web"].environment == {"A": "[]"}
    from_dotenv = as_stack(web("environment: [A]"), shell=shell, files={".env": "A=${JSON:-{}}"})
    assert from_dotenv.stack.services["web"].environment == {"A": "[]"}
    with pytest.raises(StackError, match="put the default into a variable of its own"):
        as_stack(text, shell=shell)


def test_problems_quote_no_password() -> None:
    (said,) = problems(web("command: 'login ${P}'"), shell={"P": "hunter'2"})
    assert "the value has a quote that is not closed" in said
    assert "hunter" not in said
    (warning,) = load(web("environment: {A: \u201chunter\u201d}")).warnings
    assert "hunter" not in str(warning)
    for keys in (
        "environment: {A: 'hunter{{'}",
        "environment: {PW: '{{hunter'}",
        "healthcheck: {test: [CMD-SHELL, login, hunter]}",
    ):
        with pytest.raises(StackError) as caught:
            check_convertible(load(web(keys)), whole=True)
        assert "hunter" not in str(caught.value)


CREDENTIALS = """PW DB_PASS MYSQL_PWD PGPASSWORD WEBPASSWORD SECRET_KEY_BASE AWS_SECRET_ACCESS_KEY TS_AUTHKEY apiKey
    CF_API_TOKEN DB_PASSWORD_PROD PASSWORD_HASH TOKEN2 --requirepass splunk-token spring.datasource.password
    traefik.http.middlewares.a.basicauth.users NO_REPLY_PASSWORD DB_PASSWORD_USER DB_PASSWORD_BACKEND
    PUBLIC_DB_PASSWORD REDIS_AUTH BASIC_AUTH PGPASS SMTPPASS WG_PSK HASH_SALT PROXY_PASSWORD BASIC_AUTH_USERS"""
OTHERS = """KEYCLOAK_URL TOKEN_TTL PASSWORD_FILE PUBLIC_KEY KEYBOARD BYPASS_CACHE PASSENGER_APP_ENV MONKEY SECRETS_DIR
    ALLOW_EMPTY_PASSWORD ACCESS_TOKEN_EXPIRE_MINUTES AWS_ACCESS_KEY_ID PASSWORD_MIN_LENGTH SSH_KEY_PATH CACHE_KEY
    MAX_TOKENS TOKENIZER RECAPTCHA_SITE_KEY traefik.http.routers.secret.rule PROXY_PASS NO_PASSWORD COMPASS SMTP_AUTH
    MYSQL_RANDOM_ROOT_PASSWORD NEXT_PUBLIC_STRIPE_KEY SECRETS_BACKEND AUTH_URL BASIC_AUTH_USER ENABLE_AUTH SALT_ROUNDS"""


def test_whole_words_mark_credentials() -> None:
    assert [name for name in CREDENTIALS.split() if not names_credential(name)] == []
    assert [name for name in OTHERS.split() if names_credential(name)] == []
