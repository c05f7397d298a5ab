"""A key that protects is honoured or refused, in stacks and in projects. What is harmless passes."""

from collections.abc import Callable

import pytest

from cli.compose import LoadedStack, StackError, convert, write_stack
from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec
from covey.model.stacks import GRANTS
from covey.model.states import RestartCondition
from covey.parse.labelled_options import BACKUP, PROTECTING_OPTIONS, STANDBY, LabelledOption
from tests.support.stacks.stack_files import load, problems, project, reader

Load = Callable[..., LoadedStack]
BRIDGE = "com.docker.network.bridge"
either_way = pytest.mark.parametrize("read", [load, project])


def web(settings: str, rest: str = "", db: str = "") -> str:
    return f"services:\n  db: {{image: db, {db}}}\n  web: {{image: web, {settings}}}\n{rest}"


def network(option: str, more: str = "") -> str:
    return f"networks: {{default: {{driver_opts: {{{BRIDGE}.{option}}}, {more}}}}}"


def web_of(loaded: LoadedStack) -> ServiceSpec:
    return convert(loaded, "shop", reader({}), GRANTS).services[-1]


@either_way
@pytest.mark.parametrize(
    ("file", "line", "remedy"),
    [
        (web("deploy: {x-allow-from: 192.0.2.1}"), 3, "write it beside deploy and image"),
        (web("deploy: {x-allow-from: &a 192.0.2.1}"), 3, "write it beside deploy and image"),
        (web("environment: {x-route-login: staff}"), 3, "write it beside deploy and image"),
        (web("x-alow-from: 192.0.2.1"), 3, "did you mean x-allow-from?"),
        (web("x-ip-whitelist: [192.0.2.1]"), 3, "did you mean x-allow-from?"),
        (web("x-route: a.test, x-basic-auth: 'ada:x'"), 3, "did you mean x-route-login?"),
        (web("x-covey: {allow_from: a}"), 3, "did you mean x-allow-from"),
        (web("x-backup-schedule: '0 2 * * *'"), 3, "did you mean x-backup?"),
        (web("x-backup-cron: '0 2 * * *'"), 3, "did you mean x-backup?"),
        (web("x-scheduled-backup: '@daily'"), 3, "did you mean x-backup?"),
        (web("x-volume-backup: '0 2 * * * keep-daily=7'"), 3, "did you mean x-backup?"),
        (web("x-standby-interval: 1m"), 3, "did you mean x-standby?"),
        (web("x-ingress-allow: [192.0.2.0/24]"), 3, "did you mean x-allow-from?"),
        (web("deploy: {labels: [covey.volume-backup=@daily]}"), 3, "did you mean x-backup"),
        (web("", "volumes: {data: {x-backup-at: '@daily'}}"), 4, "x-backup, in each service"),
        (web("x-backups: {schedule: '0 2 * * *', keep-daily: 7}"), 3, "did you mean x-backup?"),
        (web("x-backups: {enabled: true}"), 3, "did you mean x-backup?"),
        (web("x-allowed-from: {ips: [192.0.2.0/24]}"), 3, "did you mean x-allow-from?"),
        (web("x-whitelist: {office: 192.0.2.1}"), 3, "did you mean x-allow-from?"),
        (web("x-route-logins: {secret: staff}"), 3, "did you mean x-route-login?"),
        (web("x-backup-enabled: true"), 3, "did you mean x-backup?"),
        (web("x-enable-backups: 'yes'"), 3, "did you mean x-backup?"),
        (web("deploy: {labels: [covey.backup.enable=true]}"), 3, "did you mean x-backup"),
        (web("x-schedul: '0 2 * * *'"), 3, "did you mean x-schedule?"),
        (web("x-Schedule: '${AT:-@daily}'"), 3, "did you mean x-schedule?"),
        ("x-at: &at '@daily'\n" + web("x-cron: *at"), 4, "did you mean x-schedule?"),
        (web("x-routes: [a.test]"), 3, "did you mean x-route?"),
        (web("x-covey-route: a.test"), 3, "did you mean x-route?"),
        (web("x-autoscaling: {max: 2, cpu: 70%}"), 3, "did you mean x-autoscale?"),
        (web("x-drain-tim: 0s"), 3, "did you mean x-drain-time?"),
        (web("x-placement: pack"), 3, "did you mean x-place?"),
        (web("deploy: {x-canary: 1}"), 3, "did you mean x-update-canary, beside deploy and image?"),
        (web("x-standbi: 5s"), 3, "did you mean x-standby?"),
        (web("deploy: {x-schedule: '@daily'}"), 3, "write it beside deploy and image"),
        (web("", "x-allow-from: 192.0.2.1"), 4, "write it in each service"),
        (web("", "volumes: {data: {x-backup: '@daily'}}"), 4, "write it in each service"),
        (web("", "volumes: {data: {labels: [covey.standby=5s]}}"), 4, "x-standby, in each service"),
        ("x-a: &a {x-backups: '@daily'}\n" + web("<<: *a"), 1, "did you mean x-backup?"),
        (web("labels: [covey.allow-from=192.0.2.1]"), 3, "write it in deploy.labels"),
        (web("deploy: {labels: [covey.allowfrom=192.0.2.1]}"), 3, "did you mean covey.allow-from?"),
        (web("network_mode: 'container:vpn'"), 3, "write service:NAME"),
        (web("network_mode: None"), 3, "is not none, host or service:NAME"),
        (web("network_mode: none, networks: [default]"), 3, "leave one out"),
        (web("network_mode: host, ports: ['127.0.0.1:80:80']"), 3, "listen only there"),
        (web("volumes: ['/srv:/srv:readonly']"), 3, "use one of ro, rw"),
        (web("tmpfs: '/a:mode=u+rwx'"), 3, "mode=0700"),
        (web("runtime: runsc"), 3, "leave it out"),
        (web("volumes_from: [db]"), 3, "name the same volumes"),
        (web("volume_driver: rexray"), 3, "name a volume of the stack"),
        (web("security_opt: [no-new-privilege]"), 3, "use no-new-privileges"),
        (web("userns_mode: privat"), 3, "use private or host"),
        (web("pid: 'service:db'"), 3, "use host or private"),
        (web("label_file: a.labels"), 3, "write the labels in labels"),
        (web("pre_stop: [{command: flush}]"), 3, "stop_signal"),
        (web("extra_hosts: ['db 192.0.2.1']"), 3, "write it like db:192.0.2.1"),
        (web("environment: {UMASK: 022}"), 3, "put it in quotes"),
        (web("ports: [!reset '80:80']"), 3, "!override before the whole list"),
        (web("ports: !overide ['80:80']"), 3, "did you mean !override?"),
        (web("depends_on: {dbb: {condition: service_completed_successfully}}"), 3, "did you mean db?"),
        (web("depends_on: {web: {condition: service_healthy}}"), 3, "remove one dependency"),
        (web("", network("enable_icc: 'false'")), 4, "networks of their own"),
        (web("", network("enable_ip_masquerade: 'false'")), 4, "internal: true"),
        (web("", network("host_binding_ipv4: localhost")), 4, "is not an IP address"),
        (web("", "---\nservices: {}"), 5, "a file of its own"),
    ],
)
def test_it_is_refused_with_its_line_and_the_remedy(read: Load, file: str, line: int, remedy: str) -> None:
    loaded = read(file)  # enough to take a project down
    with pytest.raises(StackError) as refusal:
        web_of(loaded)
    (problem,) = refusal.value.problems
    assert problem.place.line == line
    assert remedy in problem.message


@either_way
@pytest.mark.parametrize(
    "file",
    [
        web("runtime: nvidia"),
        web("x-backups: {tool: restic, enabled: false}, x-backup-enabled: false, x-allow-root: true"),
        web("x-backups: &policy {schedule: '@daily'}, x-restic: {backup: '@daily'}"),
        web("x-route: a.test, x-auth: {provider: oidc}, x-scheduler: airflow, x-router: traefik"),
        web("", "x-backups: {schedule: '@daily'}\nx-schedul: '@daily'"),
        web("x-auth: oidc, x-allow-insecure: true, x-backup-dir: /srv, ports: [80]"),
        web("x-other: {x-allow-from: a, x-backup: b}, environment: {X-Password: a, X-Backup: b}"),
        web("", "x-backup: {tool: restic}\nx-password: a\nx-allow-from: &unused [192.0.2.1]"),
        web("", "x-unused: &unused {x-allow-from: 192.0.2.1}\nx-aws: {a: !Ref b}"),
        web("", db="profiles: [rare], runtime: runsc, deploy: {x-backup: '@daily'}"),
        web("environment: {DEBUG: True, RATIO: 1.0}, extra_hosts: [nothing], depends_on: [elsewhere]"),
    ],
)
def test_anchors_and_the_keys_of_others_pass(read: Load, file: str) -> None:
    web_of(read(file))


@either_way
@pytest.mark.parametrize(
    "file",
    [
        web("expose: [80], runtime: runc, volume_driver: local, volumes_from: []"),
        web("volumes: ['/srv:/a:z', '/srv:/b:ro,Z', '/srv:/c:cached'], tmpfs: '/d:rw,noexec,nosuid'"),
        web("security_opt: ['label:disable'], ports: [{target: 80, app_protocol: http}]"),
        web("x-allow-from: 192.0.2.1, labels: [covey.allow-from=192.0.2.1]"),
        web("", network("enable_icc: 'true'", "driver: bridge")),
        web("", network("enable_ip_masquerade: 'false'", "internal: true")),
        web("", network("enable_icc: 'false'").replace("default", "unused")),
        web("", "---\n# nothing\n"),
        web(
            "x-backup-target: /srv, x-backup-note: 'ask the team', x-standby-host: db2, x-gpu-sharing: shared"
        ),
        web("x-allow-from: *at", db="x-office-allow: &at 192.0.2.1"),
    ],
)
def test_a_key_whose_outcome_is_the_same_gets_no_word(read: Load, file: str) -> None:
    web_of(loaded := read(file))
    assert not loaded.warnings


@either_way
def test_keys_that_change_nothing_get_one_line(read: Load) -> None:
    loaded = read(web("uts: host, attach: false", network("name: br0"), db="attach: false"))
    assert [each.message for each in loaded.warnings] == [
        f"these keys have no effect: attach, driver_opts.{BRIDGE}.name, uts"
    ]


@either_way
def test_these_are_honoured(read: Load) -> None:
    mounts = "tmpfs: '/a:ro', volumes: [{target: /b, volume: {nocopy: true}}]"
    task = web_of(read(web(f"network_mode: none, restart: 'no', {mounts}"))).task
    assert [each.target for each in task.networks] == ["none"]
    assert task.restart.condition is RestartCondition.NONE
    assert {each.target: (each.read_only, each.no_copy) for each in task.container.mounts} == {
        "/a": (True, False),
        "/b": (False, True),
    }


@either_way
def test_a_network_gives_its_host_binding_to_the_ports_that_name_no_address(read: Load) -> None:
    loaded = read(web("ports: ['80:80', '192.0.2.1:81:80']", network("host_binding_ipv4: 127.0.0.1")))
    for each in (loaded, read(write_stack(loaded.stack))):
        assert [port.published_address for port in web_of(each).endpoint.ports] == ["127.0.0.1", "192.0.2.1"]
    options = f"driver_opts: {{{BRIDGE}.host_binding_ipv4"
    two = f"networks: {{a: {{{options}: 127.0.0.1}}}}, b: {{{options}: 192.0.2.1}}}}}}"
    with pytest.raises(StackError, match=r"write each port like 127\.0\.0\.1:8080:80"):
        web_of(read(web("ports: ['80:80'], networks: [a, b]", two)))


@pytest.mark.parametrize("key", ["privileged: {} false", "ports: {} []", "environment: {{DEBUG: {} ''}}"])
def test_a_later_file_of_a_stack_does_not_seem_to_take_something_back(key: str) -> None:
    first, last = web("privileged: true, ports: ['80:80'], environment: {DEBUG: 1}"), web("")
    with pytest.raises(StackError, match=r"2\.yml:3.*: !override VALUE"):
        web_of(load(first, web(key.format("")), last))
    assert web_of(load(first, web(key.format("!override")), last)) != web_of(load(first))


@pytest.mark.parametrize("key", ["ports: ", "environment: [DEBUG]", "environment: ['DEBUG=${A:-}']"])
def test_a_later_key_without_a_value_of_its_own_passes(key: str) -> None:
    first = web("ports: ['80:80'], environment: {DEBUG: 1}")
    assert web_of(load(first, web(key))) == web_of(load(first))


def test_the_remedy_for_an_empty_entry_of_a_list_asks_for_a_map() -> None:
    first = web("environment: [A=b]")
    with pytest.raises(StackError, match="`A: !override VALUE` in environment, which must be a map"):
        web_of(load(first, web("environment: [A=]")))
    assert web_of(load(first, web("environment: {A: !override ''}"))).task.container.env == ("A=",)


@pytest.mark.parametrize(
    "option", [each for each in PROTECTING_OPTIONS if each is not STANDBY], ids=lambda e: e.key
)
@pytest.mark.parametrize("value", ["false", "'false'", "off", "true"])
def test_a_switch_is_told_the_word_that_works(option: LabelledOption, value: str) -> None:
    (said,) = problems(web(f"{option.key}: {value}"))
    word = said.rpartition(", or ")[2].split()[0]
    assert not option.parse(word)
    web_of(load(web(f"{option.key}: {word}")))


def test_a_switch_in_a_label_is_no_schedule() -> None:
    with pytest.raises(InvalidArgument, match="or none"):
        BACKUP.labelled({BACKUP.label: "false"})


def with_object(section: str, definition: str) -> str:
    return web(
        "networks: [it], volumes: ['it:/it']",
        "".join(
            f"{each}: {{it: {definition if each == section else ''} }}\n" for each in ("networks", "volumes")
        ),
    )


@pytest.mark.parametrize("later", ["", "{labels: [a=b]}"])
@pytest.mark.parametrize(
    ("section", "first"),
    [
        ("networks", "{internal: true}"),
        ("networks", "{driver_opts: {encrypted: }}"),
        ("networks", "{driver_opts: [encrypted]}"),
        ("networks", f"{{driver_opts: {{{BRIDGE}.host_binding_ipv4: 127.0.0.1}}}}"),
        ("volumes", "{external: true}"),
        ("volumes", "{name: old}"),
        ("volumes", "{driver_opts: {type: none, o: bind, device: /srv}}"),
    ],
)
def test_a_later_definition_drops_no_protection_in_silence(section: str, first: str, later: str) -> None:
    base = with_object(section, first)
    with pytest.raises(StackError, match=rf"2\.yml:[45]:.*{section}\.it: .* at 1\.yml:[45].*`it: !override`"):
        web_of(load(base, with_object(section, later)))
    assert web_of(load(base, base)) == web_of(load(base))
    web_of(load(base, with_object(section, f"!override {later}")))


@pytest.mark.parametrize(
    ("section", "first", "later"),
    [
        ("networks", "{internal: true}", "{internal: false}"),
        ("networks", "{internal: true}", "{external: true}"),
        ("networks", "{internal: false, driver: bridge}", "{driver: overlay}"),
        ("volumes", "{name: old}", "{external: true}"),
        ("volumes", "{external: true}", "{external: false}"),
    ],
)
def test_a_later_definition_may_say_otherwise(section: str, first: str, later: str) -> None:
    web_of(load(with_object(section, first), with_object(section, later)))


def test_an_unused_network_has_nothing_to_drop() -> None:
    web_of(load(web("", "networks: {a: {internal: true}}"), "networks: {a: }"))
