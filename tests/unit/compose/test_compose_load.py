"""Stack files become a typed stack, or a list of what is wrong with them."""

import pytest
from msgspec.structs import replace

from cli.compose.stack import (
    ComposeDependency,
    ComposeLogging,
    ComposePort,
    ComposeServiceVolume,
    ComposeTmpfsOptions,
)
from covey.errors import InvalidArgument
from tests.support.stacks.stack_files import FOLDER, load, problems, refusals

WEB = "services: {web: {image: nginx"


def web(text: str, **others: str) -> object:
    return load(f"{WEB}, {text}}}}}", **others).stack.services["web"]


def test_all_problems_of_a_file_come_at_once_with_their_places() -> None:
    text = """
services:
  web:
    image: nginx:1.27
    port: ["80:80"]
    ports: ["80:80x", 443:443]
    networks: [front]
    deploy:
      replicas: many
  db:
    ports: []
"""
    assert problems(text) == [
        "1.yml:5:5: services.web.port: unknown key; did you mean ports?",
        "1.yml:6:13: services.web.ports.0: '80:80x' is not a published port: write it like 8080:80, "
        "8080:80/udp or published=8080,target=80,mode=host",
        "1.yml:7:16: services.web.networks.front: the network 'front' is not in the networks of the stack; "
        "add it there",
        "1.yml:9:17: services.web.deploy.replicas: 'many' is not a whole number",
        "1.yml:10:3: services.db: there is no image; write one, such as image: nginx:stable, or build: .",
    ]


def test_a_wrong_value_is_not_also_missing() -> None:
    text = """
services: {web: {image: 'a b', networks: [n], ulimits: {core: {soft: x, hard: 1}}}}
networks: {n: {internal: 5}}
"""
    assert [each.split(": ")[1] for each in problems(text)] == [
        "services.web.image",
        "services.web.ulimits.core.soft",
        "networks.n.internal",
    ]


def test_errors_show_the_variables_of_a_value() -> None:
    assert problems(f"{WEB}, deploy: {{replicas: '$MANY'}}}}}}", shell={"MANY": "x"}) == [
        "1.yml:1:51: services.web.deploy.replicas: 'x' is not a whole number (in the file it is $MANY)"
    ]


def test_keys_without_an_effect_are_named_together() -> None:
    loaded = load(f"{WEB}, links: [db], mac_address: x123, x-own: 1, depends_on: [nobody]}}}}")
    assert [str(each) for each in loaded.warnings] == [
        "1.yml:1:32: these keys have no effect: links, mac_address",
        "1.yml:1:87: services.web.depends_on: the stack has no service 'nobody', so nothing waits for it; "
        "leave it out",
    ]


def test_settings_that_nodes_do_not_have_are_left_out_or_refused() -> None:
    text = """
services:
  web: {image: nginx, networks: [a], volumes: ["data:/a"], logging: {driver: json-file, options: {max-size: 1m, tag: x}}}
networks: {a: {driver: bridge}}
volumes: {data: {driver: local}}
"""
    loaded = load(text)
    assert loaded.stack.services["web"].logging == ComposeLogging("json-file", {"max-size": "1m"})
    assert loaded.stack.networks["a"].driver == ""
    assert [each.key for each in loaded.warnings] == ["services.web.logging.options.tag"]
    said = problems(text.replace("json-file", "splunk").replace("bridge", "x").replace("local", "x"))
    assert [each.split(": ")[1] for each in said] == [
        "services.web.logging",
        "networks.a.driver",
        "volumes.data.driver",
    ]


def test_services_that_wait_for_each_other_are_named() -> None:
    loaded = load("services: {a: {image: a, depends_on: [b]}, b: {image: a, depends_on: [a]}}")
    assert [each.message for each in loaded.warnings] == [
        "these services depend on each other, so none waits: a -> b -> a; remove one dependency"
    ]


def test_numbers_that_docker_writes_differently_are_refused() -> None:
    loaded = load(f"{WEB}, environment: {{VERSION: 1.10, PORT: 80}}}}}}")
    assert loaded.stack.services["web"].environment == {"VERSION": "1.1", "PORT": "80"}
    assert [each.split(": ")[1] for each in refusals(loaded)] == ["services.web.environment.VERSION"]
    assert "1.1" not in refusals(loaded)[0].partition("VERSION")[2], "it can be a password"


def test_variables_come_from_the_shell_then_from_the_file_beside_the_stack() -> None:
    loaded = load(
        "services: {web: {image: '$IMAGE:$TAG', environment: [TAG, NONE, OWN=, GIVEN=]}}",
        shell={"TAG": "2", "GIVEN": "shell"},
        env="IMAGE=nginx\nTAG=1\nOWN=3\n",
    )
    service = loaded.stack.services["web"]
    assert service.image == "nginx:2"
    assert service.environment == {"TAG": "2", "NONE": None, "OWN": "", "GIVEN": "shell"}
    assert loaded.from_dotenv == ("IMAGE",)


def test_env_files_count_less_than_the_environment() -> None:
    service = load(
        f"{WEB}, env_file: [a.env, {{path: none.env, required: false}}], environment: {{B: own}}}}}}",
        a_env='A="quotes stay"\nB=2\n',
    ).stack.services["web"]
    assert service.environment == {"A": '"quotes stay"', "B": "own"}
    assert problems(f"{WEB}, env_file: none.env}}}}") == [
        f"1.yml:1:42: services.web.env_file: {FOLDER}/none.env does not exist; check the path"
    ]


def test_short_and_long_forms_of_ports_are_the_same() -> None:
    service = load(
        f"{WEB}, ports: ['127.0.0.1:80-81:90-91/udp', 3000, "
        "{target: 90, published: '80-81', protocol: udp, host_ip: 127.0.0.1}, {target: 1, mode: host}]}}"
    ).stack.services["web"]
    assert service.ports == (
        ComposePort(90, 80, "udp", host_ip="127.0.0.1"),
        ComposePort(91, 81, "udp", host_ip="127.0.0.1"),
        ComposePort(3000),
        ComposePort(90, 81, "udp", host_ip="127.0.0.1"),
        ComposePort(1, mode="host"),
    )


def test_volumes_are_paths_of_the_node_volumes_of_the_stack_or_memory() -> None:
    service = load(
        f"{WEB}, volumes: [data:/data, ./conf:/conf:ro, ~/x:/x, /var/log/:/log, /cache], "
        "tmpfs: ['/run:size=1m,mode=700']}}\nvolumes: {data: }",
        shell={"HOME": "/home/me"},
    ).stack.services["web"]
    assert service.volumes == (
        ComposeServiceVolume("volume", "data", "/data"),
        ComposeServiceVolume("bind", f"{FOLDER}/conf", "/conf", read_only=True),
        ComposeServiceVolume("bind", "/home/me/x", "/x"),
        ComposeServiceVolume("bind", "/var/log/", "/log"),
        ComposeServiceVolume("volume", "", "/cache"),
        ComposeServiceVolume("tmpfs", "", "/run", tmpfs=ComposeTmpfsOptions(1 << 20, 0o700)),  # type: ignore[arg-type]
    )


def test_what_plain_compose_files_say_outside_of_deploy_counts() -> None:
    service = load(
        f"{WEB}, scale: 3, mem_limit: 64m, cpus: 0.5, gpus: 2, depends_on: {{db: {{condition: service_healthy}}}}}}, "
        "db: {image: pg, deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 2}]}}}}}"
    ).stack.services
    deploy = service["web"].deploy
    assert (deploy.replicas, deploy.resources.limits.memory, deploy.resources.limits.cpus) == (
        3,
        64 << 20,
        "0.5",
    )
    assert deploy.resources.reservations == service["db"].deploy.resources.reservations
    assert service["web"].depends_on == {"db": ComposeDependency("service_healthy")}


def test_services_extend_others_also_of_other_files() -> None:
    services = load(
        "services: {a: {extends: {file: base.yml, service: b}, environment: {Y: 2}}, c: {extends: a, image: c}}",
        base_yml="services: {b: {extends: d, environment: {X: 1}}, d: {image: d, command: x}}",
    ).stack.services
    assert services["a"].environment == {"X": "1", "Y": "2"}
    assert (services["a"].image, services["c"].image, services["c"].command) == ("d", "c", ("x",))
    assert problems("services: {a: {extends: b}, b: {extends: a}}") == [
        "1.yml:1:25: services.a.extends: services extend each other in a cycle: 1.yml a -> 1.yml b -> 1.yml a",
        "1.yml:1:42: services.b.extends: services extend each other in a cycle: 1.yml b -> 1.yml a -> 1.yml b",
    ]
    assert problems("services: {a: {extends: b}}")[0].endswith("1.yml has no service 'b'; it has a")


def test_included_files_are_local_and_form_no_circle() -> None:
    stack = load(
        f"include: [a.yml]\n{WEB}, networks: [n]}}}}", a_yml="services: {db: {image: pg}}\nnetworks: {n: }"
    ).stack
    assert set(stack.services) == {"db", "web"}
    assert "'oci://a/b' is not a local file" in problems("include: oci://a/b")[0]
    assert (
        "include each other in a cycle: 1.yml -> a.yml -> 1.yml"
        in problems("include: a.yml", a_yml="include: 1.yml")[0]
    )


def test_services_with_a_profile_are_left_out_unless_it_is_chosen() -> None:
    text = f"{WEB}}}, debug: {{image: x, profiles: [debug]}}}}"
    assert list(load(text).stack.services) == ["web"]
    assert "COMPOSE_PROFILES=debug" in load(text).warnings[0].message
    assert list(load(text, shell={"COMPOSE_PROFILES": "a,debug"}).stack.services) == ["web", "debug"]


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.replace("\n", "\r\n").encode(),
        lambda text: ("\ufeff" + text).encode(),
        lambda text: ("\ufeff" + text).encode("utf-16-le"),
        lambda text: (text + "\n---\n").encode(),
    ],
)
def test_a_file_saved_in_another_way_gives_the_same_stack(change: object) -> None:
    text = "services:\n  web:\n    image: nginx\n    command: |\n      a\n      b\n"
    assert load(change(text)).stack == load(text).stack  # type: ignore[operator]


@pytest.mark.parametrize(
    ("encoding", "line"), [("utf-16-le", 1), ("utf-16-be", 1), ("utf-32", 1), ("latin-1", 2)]
)
def test_a_file_that_yaml_cannot_decode_is_refused_with_the_remedy(encoding: str, line: int) -> None:
    with pytest.raises(InvalidArgument, match=f"line {line} is not text .*; save the file as UTF-8"):
        load(f"{WEB}}}}}\n# caf\u00e9 noir\n".encode(encoding))


def test_a_mark_inside_a_file_is_named() -> None:
    with pytest.raises(InvalidArgument, match=r":2:\d: this line begins with a byte-order mark"):
        load(f"{WEB}}}}}\n\ufeffvolumes: {{}}\n".encode())


def test_a_later_file_is_laid_over_an_earlier_one() -> None:
    first = """
services:
  dns:
    image: a
    ports: ["53:53/tcp", "53:53/udp", 3000, 4000]
    command: [a, b]
    tty: true
    cap_add: [A]
    environment: {A: 1, B: 2}
    volumes: ["/a:/x:ro", "/c:/c"]
    healthcheck: {test: curl a, interval: 5s}
    deploy: {replicas: 3, resources: {limits: {cpus: '1', memory: 5M}}}
networks: {default: {driver: overlay, internal: true}}
"""
    second = """
services:
  dns:
    ports: ["53:54/tcp"]
    command: c
    tty: false
    cap_add: [A, B]
    environment: [A=, C=3]
    volumes: ["/b:/x"]
    healthcheck: {test: curl b}
    deploy: {replicas: 0, resources: {limits: {cpus: '2'}}}
networks: {default: {labels: [a]}}
"""
    loaded = load(first, second)
    merged, base = loaded.stack.services["dns"], load(first).stack.services["dns"]
    limits = merged.deploy.resources.limits
    assert (merged.image, merged.command, merged.tty, merged.cap_add) == ("a", ("c",), True, ("A", "B"))
    assert merged.environment == {"A": "1", "B": "2", "C": "3"}
    assert {(port.published, port.protocol): port.target for port in merged.ports if port.published} == {
        (53, "udp"): 53,
        (53, "tcp"): 54,
    }
    assert len(merged.ports) == 4
    assert {volume.target: volume.source for volume in merged.volumes} == {"/x": "/b", "/c": "/c"}
    assert merged.healthcheck == replace(base.healthcheck, test=("CMD-SHELL", "curl b"))  # type: ignore[type-var]
    assert (merged.deploy.replicas, limits.cpus, limits.memory) == (0, "2", 5 << 20)
    assert not loaded.stack.networks["default"].internal
    assert [each.partition(" this leaves the earlier value")[0] for each in refusals(loaded)][:2] == [
        "2.yml:6:5: services.dns.tty:",
        "2.yml:8:19: services.dns.environment.A:",
    ]
