"""What managers would refuse is refused by `config`, with its line."""

import pytest

from cli.compose import StackError, check_convertible, convert
from cli.compose.manager_checks import blaming
from cli.compose.problems import Place, Problems
from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec
from covey.model.stacks import GRANTS
from covey.option import fields_of
from covey.validation.validate import check_service
from tests.support.planners.bad_values import BAD, put
from tests.support.planners.valid_service import VALID
from tests.support.stacks.every_key import EVERYTHING, NOT_SET_BY_PEOPLE, kept
from tests.support.stacks.stack_files import load, reader

WRONG = {
    "volumes: ['data:/v']\nvolumes:\n  data:\n    driver_opts:\n      foo: bar": "8:7: volumes.data.driver_opts",
    "user: a\nnetworks:\n  default:\n    driver_opts: {foo: bar}": "7:5: networks.default.driver_opts: 'foo' is not",
    "user: a\nnetworks:\n  default:\n    ipam: {config: [{subnet: 10.0.0.0/24, gateway: 10.1.0.1}]}": "7:12: networks",
    "cap_add: [FLY]": "4:5: services.a.cap_add: 'FLY' is not a Linux capability",
    "working_dir: app": "4:5: services.a.working_dir: 'app' is not an absolute path",
    "ports: ['2377:80']": "4:5: services.a.ports: 2377 is used by Covey",
    "dns: [0.0.0.0]": "4:5: services.a.dns: '0.0.0.0' is not the address",
    "deploy: {resources: {limits: {cpus: '1'}, reservations: {cpus: '2'}}}": (
        "4:62: services.a.deploy.resources.reservations.cpus"
    ),
    "deploy: {rollback_config: {failure_action: rollback}}": "services.a.deploy.rollback_config",
}


@pytest.mark.parametrize(("text", "error"), WRONG.items())
def test_config_and_deploy_refuse_it(text: str, error: str) -> None:
    file = f"services:\n  a:\n    image: a\n    {text}"
    with pytest.raises(StackError) as refused:
        check_convertible(load(file))
    assert error in str(refused.value)
    with pytest.raises(StackError) as again:
        convert(load(file), "shop", reader({}))
    assert str(again.value) == str(refused.value)


ROLLOUT = "deploy: {update_config: {delay: 1s}, resources: {limits: {pids: 9}}}"
BLAMED = [
    (f"{ROLLOUT}; volumes: ['data:/v']; x-update-canary: 2", "x-update-canary", "'2' would have a canary"),
    (f"{ROLLOUT}; x-autoscale: min=1,max=3,cpu=50%", "x-autoscale", "'"),
    (f"{ROLLOUT}; x-schedule: '@daily'", "x-schedule", "'@daily' is only for jobs"),
    (f"{ROLLOUT}; x-place: pack", "x-place", "'pack' would put"),
    ("deploy: {labels: {covey.place: pack}}", "deploy.labels.covey.place", "'pack' would put"),
    ("deploy: {labels: {' a': b}}", "deploy.labels", "' a' is not a valid label key"),
    (
        "deploy: {mode: global, placement: {max_replicas_per_node: 1}}",
        "deploy.placement.max_replicas_per_node",
        "1 ",
    ),
    (
        "deploy: {placement: {constraints: [node.id==a, node.id==b]}}",
        "deploy.placement.constraints",
        "'node.id",
    ),
    ("deploy: {replicas: 900000000}", "deploy.replicas", "900000000 is out of range"),
    ("deploy: {mode: replicated-job, replicas: 900000000}", "deploy.replicas", "900000000 is out of range"),
    (
        "deploy: {mode: global-job, update_config: {delay: 1s}}",
        "deploy.update_config.delay",
        "1000000000 does not",
    ),
    ("deploy: {resources: {limits: {memory: 1k}}}", "deploy.resources.limits.memory", "1024 bytes are below"),
    (f"{ROLLOUT}; mem_limit: 1k", "mem_limit", "1024 bytes are below"),
    ("mem_limit: 10m; mem_reservation: 20m", "mem_reservation", "20971520 is more than the limit"),
    ("user: a; scale: 900000000", "scale", "900000000 is out of range"),
    ("extra_hosts: ['a:10.0.0.1']; hostname: '-'", "hostname", "'-' is not a host name"),
    ("environment: {A: '{{.Nothing}}'}", "environment", "env A: "),
    ("tmpfs: [/a/../b]", "tmpfs", "mount target: '/a/../b' contains .."),
    (
        "volumes: [{source: data, type: volume, target: /v, volume: {subpath: ../a}}]",
        "volumes",
        "volume-subpath: ",
    ),
    (
        "secrets: [{source: key, target: /a}]; configs: [{source: key, target: /a}]",
        "configs",
        "target: '/a' is",
    ),
    ("secrets: [{source: key, target: a/../b}]", "secrets", "secret shop_key: target: "),
    ("healthcheck: {test: 'true', timeout: 1us}", "healthcheck.timeout", "'1"),
    ("devices: [/dev/a]; blkio_config: {weight: 1}", "blkio_config.weight", "1 is out of range"),
    (
        "blkio_config: {device_read_bps: [{path: /a, rate: 1}]}",
        "blkio_config.device_read_bps",
        "device-read-bps /a: 1",
    ),
    ("security_opt: ['apparmor=a b']", "security_opt", "'apparmor=a b' is not"),
    ("dns: [10.0.0.1]; dns_opt: ['a b']", "dns_opt", "'a b' is not a single word"),
    ("stop_grace_period: 1s; stop_signal: FLY", "stop_signal", "'FLY' is not a signal"),
    ("ports: ['224.0.0.1:80:80']", "ports", "published-address: '224.0.0.1' cannot"),
]


@pytest.mark.parametrize(("lines", "key", "message"), BLAMED)
def test_the_error_is_at_the_key_of_its_option(lines: str, key: str, message: str) -> None:
    """The wrong value is in the last line."""
    service = ["services:", "  a:", "    image: a", *(f"    {line}" for line in lines.split("; "))]
    others = ["volumes: {data: {}}", "secrets: {key: {content: x}}", "configs: {key: {content: x}}"]
    with pytest.raises(StackError) as refused:
        convert(load("\n".join([*service, *others])), "shop", reader({}), GRANTS)
    (problem,) = refused.value.problems
    assert (problem.place.line, problem.key) == (len(service), f"services.a.{key}")
    assert problem.message.startswith(message)


def places_of_all_keys() -> Problems:
    """Return the places of a service `a` that has every key."""
    problems = Problems()
    plain = """services:
  a: {image: a, user: a, group_add: [a], working_dir: /a, hostname: a, stop_signal: INT, shm_size: 1m, oom_score_adj: 1,
       sysctls: {a.b: c}, labels: {a: b}, networks: [default], deploy: {labels: {a: b}}, userns_mode: private,
       x-route: a.test=80, x-update-max-errors: 5%}"""
    for text in (EVERYTHING, plain):
        for path, place in load(text).problems.places.items():
            problems.places[("services", "a", *path[2:])] = place
    return problems


NOT_WRITTEN = (
    *NOT_SET_BY_PEOPLE,
    *(field.path for field in kept(fields_of(ServiceSpec))),
    "name",  # has a check of its own
    "grants",  # comes from the command
    "canary.promote_ns",  # cannot be written with a sign
)
REFUSED = [path for path, value in BAD.items() if value is not None]


@pytest.mark.parametrize("path", REFUSED)
def test_whatever_managers_refuse_has_its_field_and_a_key(path: str) -> None:
    spec, problems = put(VALID, path, BAD[path]), places_of_all_keys()
    with pytest.raises(InvalidArgument) as refused:
        check_service(spec)
    assert refused.value.field
    with blaming(("services", "a"), problems):
        raise refused.value
    (problem,) = problems.errors
    assert problem.key != "services.a" or path.replace("[]", "").startswith(NOT_WRITTEN)


def test_an_error_without_a_field_is_that_of_the_whole_service() -> None:
    problems = Problems()
    problems.places |= {
        ("services", "a"): Place("1.yml", 2, 3),
        ("services", "a", "user"): Place("1.yml", 3, 5),
    }
    with blaming(("services", "a"), problems):
        raise InvalidArgument("user: this only looks like an error of the option")
    assert list(map(str, problems.errors)) == [
        "1.yml:2:3: services.a: user: this only looks like an error of the option"
    ]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("x-autoscale: {max: 4, cpu: 70}\n    cpus: 1", "4:5: services.a.x-autoscale: cpu=70 is 70 CPUs"),
        (
            "x-schedule: '*/90 * * * *'\n    deploy: {mode: global-job}",
            "4:5: services.a.x-schedule: the step of '*/90'",
        ),
    ],
)
def test_what_is_valid_but_hardly_meant_gets_a_warning_at_its_key(text: str, said: str) -> None:
    loaded = load(f"services:\n  a:\n    image: a\n    {text}")
    check_convertible(loaded)
    assert [said in str(each) for each in loaded.warnings] == [True]
