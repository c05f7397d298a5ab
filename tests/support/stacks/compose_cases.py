"""Stack files with what Compose makes of them. Unit tests hold Covey to this, and `make clients` holds Compose to it."""

from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from cli.compose import convert, load_stack, read_file
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackSpecs

DOTENV_SHELL = {"S": "shell"}
DOTENV = {
    r'P="ab\$cd"': "ab$cd",
    "P=#ff0000": "#ff0000",
    r'P="^\d+\.x"': r"^\d+\.x",
    r"P='it\'s'": "it's",
    "P=ab$1": "ab$1",
    'P="{\\"a\\":\n1}"': '{"a":\n1}',
    "P= # note": "# note",
    "P=a\t#b #c": "a\t#b",
    'P="a"#b': "a",
    'A="a" P=b': "b",
    r"P='$S\\\n'": r"$S\\\n",
    r'P="\\$S\t\"\'"': "\\shell\t\"\\'",
    r'P="\0101\012\x41"': r"A\12\x41",
    r"P=a\$S$$S": r"a\shell$S",
    'P=a"b': 'a"b',
    "export P = a b  ": "a b",
    "P: a": "a",
    "S=own\n1a[0]=x\nP=1\nP=$S$P\nP": "shell1",
    'P="a \n b\\\n"': "a \n b\\\n",
}
"""Files with the value of P."""

REFUSED_DOTENV = {
    'A="secret\nP=1': "1:1: A: this quote is not closed",
    "\n# a\nP='secret\\'": "3:1: P: this quote is not closed",
    "P='it's secret'": "1:1: P: there is text after the closing quote",
}
"""Files that Compose refuses, with the beginning of Covey's error."""


class Case(Struct, frozen=True):
    """Files, of which the command names `a.yml` and then `b.yml`. `means` says the same in one plain file."""

    files: Mapping[str, str]
    means: str

    def write(self, folder: Path) -> list[str]:
        """Write the files, and return those of the command."""
        for name, text in self.files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
        return [name for name in ("a.yml", "b.yml") if name in self.files]


def specs_of(files: list[str], folder: Path) -> StackSpecs:
    """Return what a deploy of these files would send, with the lists sorted whose order means nothing."""
    specs = convert(load_stack(files, {}, read_file, str(folder), "shop"), "shop", read_file)
    return replace(specs, services=tuple(map(_sorted, specs.services)))


def specs_of_text(text: str, folder: Path) -> StackSpecs:
    """Return the specs of one file in the folder."""
    (folder / "plain.yml").write_text(text)
    return specs_of(["plain.yml"], folder)


def _sorted(spec: ServiceSpec) -> ServiceSpec:
    container = replace(spec.task.container, mounts=tuple(sorted(spec.task.container.mounts, key=repr)))
    endpoint = replace(spec.endpoint, ports=tuple(sorted(spec.endpoint.ports, key=repr)))
    return replace(spec, task=replace(spec.task, container=container), endpoint=endpoint)


def app(settings: str = "", others: str = "") -> str:
    """Return a file with the service `app`."""
    return f"services: {{app: {{image: app, {settings}}}, {others}}}\n"


def two_files(first: str, second: str, means: str, rest: str = "") -> Case:
    return Case({"a.yml": app(first) + rest, "b.yml": app(second), "e": "E=file"}, app(means) + rest)


def extending(base: str, own: str, means: str, rest: str = "") -> Case:
    files = {
        "a.yml": app(f"extends: {{file: base.yml, service: app}}, {own}") + rest,
        "base.yml": app(base),
        "e": "E=file\nF=file",
    }
    return Case(files, app(means) + rest)


def same(settings: str, means: str) -> Case:
    return Case({"a.yml": app(settings)}, app(means))


_DB = "db: {image: db}"
_SECRETS = "secrets: {old: {external: true}, new: {external: true}}"
_VARIABLES = app("environment: {A: $A, B: '${B:-}'}, volumes: ['./d:/d']")

CASES = {
    "override ports": two_files(
        "ports: ['8080:80']", "ports: !override ['127.0.0.1:9090:80']", "ports: ['127.0.0.1:9090:80']"
    ),
    "reset ports": two_files("ports: ['8080:80']", "ports: !reset []", ""),
    "reset a variable": two_files(
        "environment: {A: a, B: b}", "environment: {A: !reset null}", "environment: {B: b}"
    ),
    "reset with a value": two_files("user: a, command: a", "user: !reset b, command: !reset null", ""),
    "override with nothing": two_files(
        "tty: true", "tty: !override false, user: !override '010'", "user: '010'"
    ),
    "reset env_file": two_files(
        "env_file: e, environment: [A=a]", "env_file: !reset []", "environment: [A=a]"
    ),
    "tags leave other keys": two_files(
        "env_file: e, environment: [A=a], tmpfs: [/t], volumes: ['/a:/a']",
        "environment: !override {B: b}, volumes: !reset []",
        "environment: [B=b, E=file], tmpfs: [/t]",
    ),
    "reset a service": Case(
        {"a.yml": app("", "debug: {build: .}"), "b.yml": "services: {debug: !reset {}}"}, app()
    ),
    "override all services": Case(
        {"a.yml": f"services: {{{_DB}}}", "b.yml": "services: !override {app: {image: app}}"}, app()
    ),
    "reset a network": Case(
        {"a.yml": app() + "networks: {default: {external: true}}", "b.yml": "networks: {default: !reset {}}"},
        app(),
    ),
    "tags in anchors": Case(
        {
            "a.yml": app("ports: ['80:80'], dns: [192.0.2.1]"),
            "b.yml": "x-a: &a {ports: !reset []}\nx-b: &b !override [192.0.2.2]\n" + app("<<: *a, dns: *b"),
        },
        app("dns: [192.0.2.2]"),
    ),
    "a later condition": Case(
        {
            "a.yml": app("depends_on: {db: {condition: service_healthy}}", _DB),
            "b.yml": app("depends_on: [db]"),
        },
        app("depends_on: [db]", _DB),
    ),
    "a later log driver": two_files(
        "logging: {driver: syslog, options: {tag: a}}", "logging: {driver: local}", "logging: {driver: local}"
    ),
    "a later volume driver": Case(
        {
            "a.yml": app("volumes: ['data:/d']") + "volumes: {data: {driver: other}}",
            "b.yml": "volumes: {data: {driver: local}}",
        },
        app("volumes: ['data:/d']") + "volumes: {data: {driver: local}}",
    ),
    "an unused profile": Case(
        {
            "a.yml": app("", "x: {build: ., profiles: [x], logging: {driver: syslog}, volumes: ['data:/d']}")
            + "volumes: {data: {driver: other}}"
        },
        app(),
    ),
    "extends with empty values": extending(
        "read_only: true, user: a, command: a, entrypoint: a, environment: {A: a, B: b, C: c}, mem_limit: 64m, "
        "deploy: {update_config: {delay: 5s, order: start-first}}",
        "read_only: false, user: '', command: [], entrypoint: null, environment: [A=, B], mem_limit: 0, "
        "deploy: {update_config: {delay: 0s}}",
        "environment: [A=, B, C=c], deploy: {update_config: {order: start-first}}",
    ),
    "extends joins lists": extending(
        "ports: ['127.0.0.1:80:80'], networks: {default: {aliases: [one]}}, dns: 192.0.2.1",
        "ports: ['127.0.0.2:80:80'], networks: {default: {aliases: [two]}}, dns: 192.0.2.2",
        "ports: ['127.0.0.1:80:80', '127.0.0.2:80:80'], networks: {default: {aliases: [one, two]}}, "
        "dns: [192.0.2.1, 192.0.2.2]",
    ),
    "extends secrets by target": extending(
        "secrets: [{source: old, target: pw}, {source: old, target: /old}]",
        "secrets: [{source: new, target: pw}]",
        "secrets: [{source: new, target: pw}, {source: old, target: /old}]",
        _SECRETS,
    ),
    "extends with an env_file": extending(
        "environment: {E: base}", "env_file: e", "environment: {E: base, F: file}"
    ),
    "extends with tags": extending(
        "ports: ['80:80'], dns: 192.0.2.1", "ports: !override ['81:80'], dns: !reset []", "ports: ['81:80']"
    ),
    "an included .env": Case(
        {"a.yml": "include: [s/c.yml]", ".env": "A=top", "s/.env": "A=s\nB=s$A", "s/c.yml": _VARIABLES},
        app("environment: {A: top, B: stop}, volumes: ['./s/d:/d']"),
    ),
    "include with env_file": Case(
        {
            "a.yml": "include: [{path: s/c.yml, env_file: [e, f], project_directory: t}]",
            "e": "A=e",
            "f": "A=f$A",
            "t/.env": "B=t",
            "s/c.yml": _VARIABLES,
        },
        app("environment: {A: fe, B: ''}, volumes: ['./t/d:/d']"),
    ),
    "an included config": Case(
        {
            "a.yml": "include: [s/c.yml]",
            "s/.env": "A=s",
            "s/c.yml": app("configs: [c]") + "configs: {c: {content: $A}}",
        },
        app("configs: [c]") + "configs: {c: {content: s}}",
    ),
    "include with two paths": Case(
        {
            "a.yml": "include: [{path: [s/c.yml, o.yml]}]",
            "s/c.yml": app("read_only: true"),
            "o.yml": app("read_only: false, volumes: ['./d:/d']"),
        },
        app("volumes: ['./s/d:/d']"),
    ),
    "include of a parent": Case({"a.yml": "include: [../c.yml]", "../c.yml": app()}, app()),
    "the project's name": Case(
        {"a.yml": app("user: '${COMPOSE_PROJECT_NAME}_db'"), "b.yml": "name: shop"}, app("user: shop_db")
    ),
    "an empty address": same("ports: ['${BIND:-}:8080:80', '::81']", "ports: ['8080:80', 81]"),
    "IPv6 without brackets": same("ports: ['::1:8000:80']", "ports: ['[::1]:8000:80']"),
    "a lone dollar": same("user: ^a$", "user: ^a$$"),
    "a list of GPUs": same("gpus: [{driver: nvidia, count: 2}]", "gpus: 2"),
    "a host with two addresses": same(
        "extra_hosts: {db: [192.0.2.1, 192.0.2.2]}", "extra_hosts: ['db:192.0.2.1', 'db:192.0.2.2']"
    ),
    "a range with host bits": Case(
        {
            "a.yml": app()
            + "networks: {default: {ipam: {config: [{subnet: 10.5.0.0/16, ip_range: 10.5.1.1/24}]}}}"
        },
        app() + "networks: {default: {ipam: {config: [{subnet: 10.5.0.0/16, ip_range: 10.5.1.0/24}]}}}",
    ),
}
