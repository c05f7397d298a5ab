"""The options of `service create` and `service update`, in one table for both.

`create` has `--env`, `update` has `--env-add` and `--env-rm`. Options with one value are the same in both.
Each sets the field of the spec that has its name as label (`cli.spec.fields`).
"""

import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar

import click

from cli.spec.fields import NO_ENTRIES
from covey.errors import InvalidArgument
from covey.io import text_files
from covey.model.quantity import duration_ns, size_bytes
from covey.model.states import (
    Affinity,
    EndpointMode,
    FailureAction,
    PullPolicy,
    RestartCondition,
    UpdateOrder,
)
from covey.parse import (
    access,
    addresses,
    amounts,
    container,
    dependencies,
    environment,
    file_references,
    mounts,
    pairs,
    placement,
    ports,
    routes,
    security,
)
from covey.parse.labelled_options import (
    ALLOW_FROM,
    AUTOSCALE,
    CANARY,
    DATA_WAIT,
    DRAIN_TIME,
    LINGER,
    MAX_ERRORS,
    PLACE,
    ROUTE_LOGIN,
    SCHEDULE,
    TIME_LIMIT,
    UNHEALTHY_ACTION,
    VOLUME_SHARING,
)
from covey.validation.client_rules import deny_entry

from .backup_options import BACKUP_OPTIONS
from .device_options import REPEATED_DEVICE_OPTIONS, SINGLE_DEVICE_OPTIONS
from .option_rows import RepeatedOption, SingleOption
from .options import BoundedInt, EnumChoice, ParsedType
from .spec.fields import bounds_of, is_of_container

F = TypeVar("F", bound=Callable[..., Any])


class _Ports(ParsedType):
    """Published ports. Those of a repeated flag are counted together, before further ranges are filled in."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        found = super().convert(value, param, ctx)
        if ctx is not None and param is not None:
            key = f"covey.ports.{param.name}"
            ctx.meta[key] = ctx.meta.get(key, 0) + len(found)
            try:
                ports.check_count(ctx.meta[key])
            except InvalidArgument as error:
                self.fail(str(error), param, ctx)
        return found


DURATION = ParsedType("duration", duration_ns)
SIZE = ParsedType("bytes", size_bytes)
CPUS = ParsedType("cpus", amounts.nano_cpus)
COUNT = BoundedInt(0, 1_000_000_000)
RATIO = click.FloatRange(0, 1)
PAIR = ParsedType("key=value", pairs.key_value)
PORT = _Ports("port", ports.publish)
VARIABLE = ParsedType("variable", lambda text: environment.variable(text, os.environ) or ())
SECRET = ParsedType("secret", file_references.file_reference)
CONFIG = ParsedType("config", file_references.file_reference)
FLAG = click.BOOL


def _rollout(noun: str, to_roll_out: str, actions: EnumChoice) -> tuple[SingleOption, ...]:
    """Return the options of updates or of rollbacks, which are the same. `to_roll_out` is the verb in their help."""
    return (
        SingleOption(
            f"--{noun}-parallelism",
            COUNT,
            f"Number of tasks to {to_roll_out} at the same time; 0: all. [default: 1]",
        ),
        SingleOption(
            f"--{noun}-delay",
            DURATION,
            f"How long to wait before the next tasks of the {noun} are replaced. [default: 0s]",
        ),
        SingleOption(
            f"--{noun}-failure-action", actions, f"What to do if the {noun} fails. [default: pause]"
        ),
        SingleOption(
            f"--{noun}-monitor",
            DURATION,
            f"How long to watch each new task of the {noun} for failures. [default: 5s]",
        ),
        SingleOption(
            f"--{noun}-max-failure-ratio",
            RATIO,
            f"Share of tasks that may fail before the {noun} has failed, such as 0.1. [default: 0]",
        ),
        SingleOption(
            f"--{noun}-order",
            EnumChoice(UpdateOrder),
            f"Whether the {noun} stops the old task first or starts the new one first. [default: stop-first]",
        ),
        SingleOption(
            f"--{noun}-start-deadline",
            DURATION,
            f"How long a new task of the {noun} may take to start before it has failed; 0: no limit. [default: 5m]",
        ),
    )


SINGLE_OPTIONS = (
    SingleOption(
        "--replicas",
        COUNT,
        "Number of tasks of a replicated service. For a job: how many tasks must complete. [default: 1]",
    ),
    SingleOption(
        "--max-concurrent",
        COUNT,
        "Number of tasks of a replicated job that run at the same time; 0: all. [default: same as "
        "--replicas]",
    ),
    SingleOption("--replicas-max-per-node", COUNT, "Maximum number of tasks per node; 0: no limit."),
    SingleOption(
        "--data-wait",
        ParsedType("duration", DATA_WAIT.checked),
        "How long a task waits for the node that has its volume, before it starts elsewhere without the data: a "
        "duration, forever, or default. [default: the cluster's setting]",
    ),
    SingleOption(
        "--volume-sharing",
        ParsedType("mode", VOLUME_SHARING.checked),
        "How replicas use a local volume: shared (one copy, so all run on its node), separate (a copy on each node), "
        "exclusive (one server at a time, like a database), or auto (the same as shared). "
        "[default: auto]",
    ),
    SingleOption(
        "--endpoint-mode",
        EnumChoice(EndpointMode),
        "What the service name resolves to: one virtual IP (vip), or the IPs of all tasks (dnsrr). "
        "[default: vip]",
    ),
    SingleOption(
        "--affinity",
        EnumChoice(Affinity),
        "Session affinity. With client, all connections from a client go to the same task. [default: none]",
    ),
    SingleOption(
        "--entrypoint",
        ParsedType("command", container.command),
        "Replace the entrypoint of the image.",
    ),
    SingleOption("-u --user", str, "User in the container: NAME or UID, optionally followed by :GROUP."),
    SingleOption("-w --workdir", str, "Working directory in the container."),
    SingleOption("--hostname", str, "Host name of the container."),
    SingleOption("--stop-signal", str, "Signal that tells the container to stop."),
    SingleOption(
        "--stop-grace-period",
        DURATION,
        "How long the container may take to stop before it is killed. [default: 10s]",
    ),
    SingleOption(
        "--drain-time",
        ParsedType("duration", DRAIN_TIME.checked),
        "How long the open connections of a task may continue before it is told to stop. [default: 5s]",
    ),
    SingleOption(
        "--autoscale",
        ParsedType("settings", AUTOSCALE.checked),
        "Scale the number of replicas automatically, as in min=2,max=10,cpu=70%. Targets for "
        "each task: cpu and memory (an amount, or a percentage of the reservation), "
        "connections. Also window (5m) and warmup (15s). none disables autoscaling.",
    ),
    SingleOption(
        "--update-canary",
        ParsedType("settings", CANARY.checked),
        "Let updates start this many new tasks (or all) beside the old ones, and wait for "
        "`covey service promote`. With ,promote=5m they continue after 5 healthy minutes; with "
        ",preview=NAME the new tasks get traffic only by that name. 0 for none.",
    ),
    SingleOption(
        "--update-max-errors",
        ParsedType("settings", MAX_ERRORS.checked),
        "Roll back an update of this service, or a release of its stack, if its routes then keep answering more "
        "than this share of requests with 5xx, as in 5% or 5%,watch=2m (default: 1m). none turns that off.",
    ),
    SingleOption(
        "--place",
        ParsedType("rules", PLACE.checked),
        "Which nodes new tasks prefer: pack (the fullest), near=SERVICE, away=SERVICE, "
        "separated by commas. [default: spread]",
    ),
    SingleOption(
        "--schedule",
        ParsedType("times", SCHEDULE.checked),
        "Run a job on this cron schedule instead of immediately, as in '30 2 * * * "
        "zone=Europe/Berlin'. If the previous run has not ended: overlap=skip (default), wait "
        "or replace. none removes the schedule, and runs the job once more.",
    ),
    SingleOption(
        "--time-limit",
        ParsedType("duration", TIME_LIMIT.checked),
        "How long a run of a job may take, with all its tasks and restarts. Then it is stopped, and has failed. "
        "[default: none]",
    ),
    SingleOption(
        "--network-of",
        ParsedType("service", str),
        "Run as a sidecar: in the network of this other service, and on its node. Both have "
        "one replica. '' turns this off.",
    ),
    *BACKUP_OPTIONS,
    SingleOption(
        "--linger",
        ParsedType("duration", LINGER.checked),
        "How long a stopping task keeps serving at its own address, for proxies that poll for "
        "tasks: a duration, or auto to decide from the service's labels. [default: auto]",
    ),
    SingleOption(
        "--route-login",
        ParsedType("secret", ROUTE_LOGIN.checked),
        "Require a password (HTTP basic authentication) on all routes. The secret has a line "
        "of USER:PASSWORD for each user. none removes the login.",
    ),
    SingleOption(
        "--health-cmd",
        ParsedType("command", container.health_test),
        "Command that checks the health of the container. It runs in the container's shell; exit code 0 "
        "means healthy.",
    ),
    SingleOption(
        "--health-interval", DURATION, "Time between two health checks. [default: the image's, or 30s]"
    ),
    SingleOption(
        "--health-timeout", DURATION, "Maximum duration of a health check. [default: the image's, or 30s]"
    ),
    SingleOption(
        "--health-retries",
        COUNT,
        "Number of failed health checks in a row until the container is unhealthy. "
        "[default: the image's, or 3]",
    ),
    SingleOption(
        "--unhealthy-action",
        ParsedType("stop|keep", UNHEALTHY_ACTION.checked),
        "Stop an unhealthy task, or keep it running without traffic until its check passes again. [default: stop]",
    ),
    SingleOption(
        "--health-start-period",
        DURATION,
        "Time after the start during which failed health checks do not count. [default: the image's, or 0s]",
    ),
    SingleOption(
        "--health-start-interval",
        DURATION,
        "Time between two health checks during the start period. [default: the image's, or 5s]",
    ),
    SingleOption("--no-healthcheck", FLAG, "Disable the health check of the image."),
    SingleOption("-t --tty", FLAG, "Give the container a terminal, for interactive programs."),
    SingleOption("--read-only", FLAG, "Mount the root filesystem of the container read-only."),
    SingleOption(
        "--init",
        FLAG,
        "Run an init process in the container. It forwards signals and reaps zombie processes.",
    ),
    SingleOption(
        "--no-new-privileges",
        FLAG,
        "Keep processes in the container from gaining privileges, for example with setuid programs.",
    ),
    *SINGLE_DEVICE_OPTIONS,
    SingleOption(
        "--oom-score-adj",
        BoundedInt(*bounds_of("oom_score_adj")),
        "How likely the kernel is to kill the container when memory runs out, from -1000 (never) to 1000.",
    ),
    SingleOption(
        "--log-driver",
        str,
        "Where the output of the container goes: json-file, local, none, journald, syslog, fluentd or gelf. "
        "[default: that of the node, else json-file]",
    ),
    SingleOption("--limit-cpu", CPUS, "Maximum number of CPUs a task may use, such as 0.5."),
    SingleOption("--limit-memory", SIZE, "Maximum amount of memory a task may use, such as 256m."),
    SingleOption(
        "--shm-size",
        SIZE,
        "Size of the shared memory in /dev/shm, such as 1g; 0: the default. [default: 64m]",
    ),
    SingleOption("--limit-pids", COUNT, "Maximum number of processes in a task; 0: no limit."),
    SingleOption("--reserve-cpu", CPUS, "Number of CPUs to reserve for each task."),
    SingleOption("--reserve-memory", SIZE, "Amount of memory to reserve for each task."),
    SingleOption(
        "--pull",
        EnumChoice(PullPolicy),
        "When nodes ask the registry for the image: if they do not have it, each time a task starts, or never. "
        "[default: missing]",
    ),
    SingleOption(
        "--restart-condition",
        EnumChoice(RestartCondition),
        "When to restart a task that has ended. [default: any]",
    ),
    SingleOption("--restart-delay", DURATION, "How long to wait before restarting a task. [default: 5s]"),
    SingleOption("--restart-max-attempts", COUNT, "How many times to restart a task; 0: no limit."),
    SingleOption("--restart-window", DURATION, "Time window in which restart attempts are counted."),
    *_rollout("update", "update", EnumChoice(FailureAction)),
    *_rollout("rollback", "roll back", EnumChoice(FailureAction, without=FailureAction.ROLLBACK)),
)

REPEATED_OPTIONS = (
    RepeatedOption(
        "-e --env",
        VARIABLE,
        str,
        "Set an environment variable: NAME=VALUE, or NAME to copy it from your shell.",
        "NAME",
        "Remove an environment variable.",
    ),
    RepeatedOption(
        "-p --publish",
        PORT,
        PORT,
        "Publish a port, such as 8080:80 or 53:53/udp.",
        "[PUBLISHED:]TARGET[/PROTOCOL]",
        "Remove published ports: 80 for all that lead to this port in the container, or 8080:80 for one.",
    ),
    RepeatedOption(
        "--route",
        ParsedType("host[/path][=port][,...]", routes.route),
        ParsedType("route", routes.route_to_remove),
        "Serve a host name by HTTPS on every node, from a port of the container (80): shop.example.com=8080, or "
        "shop.example.com/api for a path prefix. With http:// in front, by plain HTTP only. *.example.com is for "
        "all names one level below. Options follow after commas: sticky=true, redirect=HOST, hsts=true, "
        "strip-prefix=true, timeout=10m, acme=false, protocol=h2c (for gRPC) or protocol=https.",
        "HOST[/PATH]",
        "Remove a route.",
    ),
    RepeatedOption(
        "--route-deny",
        ParsedType("[path=]cidr", lambda text: access.deny_list(text) or (NO_ENTRIES,)),
        ParsedType("[path=]cidr", deny_entry),
        "Answer these addresses and subnets with 403 on all routes, or only below a path: /admin=192.0.2.7. An IPv6 "
        "address stands for its /64. none empties the list first.",
        "[PATH=]CIDR",
        "Remove an entry of the deny list.",
        short_in_update=True,
    ),
    RepeatedOption(
        "--route-rate-limit",
        ParsedType("[path=]n/unit", lambda text: access.rate_limits(text) or (NO_ENTRIES,)),
        ParsedType("path", access.limited_path),
        "Answer a client with 429 once it has sent so many requests in a second, minute or hour: 50/s for all routes, "
        "or /login=10/m below a path. Each node counts alone. none removes all limits first.",
        "PATH",
        "Remove the rate limit of a path; / for that of all routes.",
        short_in_update=True,
    ),
    RepeatedOption(
        "--mount",
        ParsedType("mount", lambda text: mounts.mount(text, os.path.abspath)),
        str,
        "Mount a volume or a directory of the node: type=volume,source=data,target=/data.",
        "TARGET",
        "Remove a mount, given its path in the container.",
    ),
    RepeatedOption(
        "--secret",
        SECRET,
        str,
        "Mount a secret as the file /run/secrets/NAME: NAME, or source=NAME,target=PATH,mode=0400,version=1. "
        "With source=NAME,env=VARIABLE it is an environment variable instead.",
        "NAME",
        "Remove a secret from the tasks.",
    ),
    RepeatedOption(
        "--config",
        CONFIG,
        str,
        "Mount a config as the file /NAME: NAME, or source=NAME,target=PATH,mode=0400,version=1.",
        "NAME",
        "Remove a config from the tasks.",
    ),
    RepeatedOption(
        "--network",
        ParsedType("network", addresses.attachment),
        str,
        "Connect to a network: NET, or name=NET,alias=ALIAS,ip=ADDRESS,ip6=ADDRESS,gw-priority=N.",
        "NETWORK",
        "Disconnect from a network.",
    ),
    RepeatedOption(
        "--depends-on",
        ParsedType("name[:condition]", dependencies.dependency),
        str,
        "Start the first tasks only when another service is up: db, or db:service_healthy, "
        "db:service_completed_successfully.",
        "NAME",
        "Remove a dependency on a service.",
        short_in_update=True,
    ),
    RepeatedOption(
        "--constraint",
        ParsedType("constraint", placement.constraint),
        ParsedType("constraint", placement.constraint),
        "Run tasks only on matching nodes, such as node.labels.disk==ssd.",
        "CONSTRAINT",
        "Remove a placement constraint.",
    ),
    RepeatedOption(
        "--placement-pref",
        ParsedType("preference", placement.preference),
        ParsedType("preference", placement.preference),
        "Spread tasks evenly over the values of a label: spread=node.labels.zone.",
        "PREFERENCE",
        "Remove a placement preference.",
    ),
    RepeatedOption(
        "--generic-resource",
        ParsedType("resource", placement.generic_resource),
        str,
        "Reserve a generic resource for each task, such as gpu=2.",
        "KIND",
        "Remove the reservation of a generic resource.",
    ),
    *REPEATED_DEVICE_OPTIONS,
    RepeatedOption(
        "-l --label", PAIR, str, "Set a service label: KEY=VALUE.", "KEY", "Remove a service label."
    ),
    RepeatedOption(
        "--container-label",
        PAIR,
        str,
        "Set a container label: KEY=VALUE.",
        "KEY",
        "Remove a container label.",
    ),
    RepeatedOption(
        "--sysctl",
        PAIR,
        str,
        "Set a kernel parameter in the container: KEY=VALUE.",
        "KEY",
        "Remove a kernel parameter.",
    ),
    RepeatedOption(
        "--ulimit",
        ParsedType("ulimit", container.ulimit),
        str,
        "Set a ulimit: nofile=1024:4096.",
        "NAME",
        "Remove a ulimit.",
    ),
    RepeatedOption(
        "--group",
        str,
        str,
        "Add the container's user to a supplementary group.",
        "GROUP",
        "Remove a supplementary group.",
    ),
    RepeatedOption(
        "--host",
        ParsedType("host", addresses.host_entry),
        ParsedType("host", addresses.host_to_remove),
        "Add an entry to /etc/hosts in the container: NAME:ADDRESS, or NAME:host-gateway for its node.",
        "NAME[:ADDRESS]",
        "Remove an entry from /etc/hosts, or all of a name.",
    ),
    RepeatedOption(
        "--dns",
        ParsedType("address", addresses.address),
        ParsedType("address", addresses.address),
        "Use this DNS server for names outside the cluster.",
        "ADDRESS",
        "Remove a DNS server.",
    ),
    RepeatedOption(
        "--dns-search", str, str, "Add a DNS search domain.", "DOMAIN", "Remove a DNS search domain."
    ),
    RepeatedOption(
        "--dns-option", str, str, "Set a DNS resolver option.", "OPTION", "Remove a DNS resolver option."
    ),
)

_ROWS: tuple[SingleOption | RepeatedOption, ...] = (*SINGLE_OPTIONS, *REPEATED_OPTIONS)
_BY_FLAG = {each.flags.split()[-1]: each for each in _ROWS}

SHARED_OPTIONS = (
    click.option(
        "--allow-from",
        type=ParsedType("cidr", ALLOW_FROM.checked),
        multiple=True,
        help="Allow only these addresses and subnets to reach all published ports and routes. "
        "Repeat it, or use commas. It replaces the whole list; any allows all clients.",
    ),
    click.option("--cap-add", multiple=True, metavar="CAP", help="Add a Linux capability."),
    click.option(
        "--cap-drop", multiple=True, metavar="CAP", help="Drop a Linux capability; ALL drops all of them."
    ),
    click.option(
        "--security-opt",
        type=ParsedType("option", security.security_option),
        multiple=True,
        help="Set no-new-privileges, seccomp=unconfined or a profile's FILE, apparmor=unconfined or a PROFILE of the "
        "nodes. The value default undoes it.",
    ),
    click.option(
        "--log-opt",
        type=PAIR,
        multiple=True,
        help="Set an option of the log driver, such as max-size=10m, max-file=3 or syslog-address=tcp://HOST:514.",
    ),
    click.option(
        "--no-resolve-image",
        is_flag=True,
        help="Do not look up the digest of the image. Nodes may then run different versions of the same tag.",
    ),
    click.option(
        "--with-registry-auth",
        is_flag=True,
        help="Send your registry credentials to the nodes, so that they can pull the image.",
    ),
    click.option("-q", "--quiet", is_flag=True, help="Do not show progress."),
)


env_file_option = click.option(
    "--env-file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    multiple=True,
    help="Read environment variables from a file, one per line.",
)


def variables_of(chosen: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the variables of `--env-file`, and then those of `--env`."""
    found = list[str]()
    for path in chosen.get("env_file", ()):
        found += environment.env_file(text_files.read_text(path), str(path), os.environ)
    return (*found, *chosen.get("env", ()))


def _scalar(option: SingleOption) -> Callable[[F], F]:
    flags = option.flags.split()
    if option.kind is FLAG:
        # Docker has `--read-only=false`. For click, the option is `--no-X`.
        name = flags[-1].removeprefix("--")
        negative = f"--{name.removeprefix('no-')}" if name.startswith("no-") else f"--no-{name}"
        return click.option(
            *flags[:-1], f"--{name}/{negative}", name.replace("-", "_"), default=None, help=option.help
        )
    return click.option(*flags, type=option.kind, default=None, help=option.help)


def shared_options(command: F) -> F:
    """Add the options that all commands with a spec have in the same form."""
    for option in reversed(SHARED_OPTIONS):
        command = option(command)
    return command


def create_options(command: F) -> F:
    """Add the options of `service create`."""
    command = shared_options(command)
    for many in reversed(REPEATED_OPTIONS):
        command = click.option(*many.flags.split(), type=many.kind, multiple=True, help=many.help)(command)
    for scalar in reversed(SINGLE_OPTIONS):
        command = _scalar(scalar)(command)
    return command


def container_flags() -> list[str]:
    """Return the long flags of the options that set a field of the container."""
    return [flag for flag in _BY_FLAG if is_of_container(flag.removeprefix("--").replace("-", "_"))]


def some_options(wanted: Iterable[str]) -> Callable[[F], F]:
    """Add some options of `service create`. Each is given by its long flag, and then by other flags for it, if any.

    With `=` after the long flag, it only has the others: `--host= --add-host`.
    """

    def add(command: F) -> F:
        for flag, *others in map(str.split, reversed(list(wanted))):
            option = _BY_FLAG[flag.removesuffix("=")]
            if isinstance(option, SingleOption) and option.kind is FLAG:
                command = _scalar(option)(command)
                continue
            flags = others if flag.endswith("=") else [*option.flags.split(), *others]
            name, several = flag.strip("-=").replace("-", "_"), isinstance(option, RepeatedOption)
            command = click.option(*flags, name, type=option.kind, multiple=several, help=option.help)(
                command
            )
        return command

    return add


def update_options(command: F) -> F:
    """Add the options of `service update`."""
    command = shared_options(command)
    for many in reversed(REPEATED_OPTIONS):
        flag = many.flags.split()[-1]
        removal = click.option(
            f"{flag}-rm",
            type=many.removal,
            multiple=True,
            metavar=many.removes_by,
            help=many.removal_help,
        )
        command = removal(command)
        names = [f"{flag}-add", *([flag] if many.short_in_update else [])]
        command = click.option(*names, type=many.kind, multiple=True, help=many.help)(command)
    for scalar in reversed(SINGLE_OPTIONS):
        command = _scalar(scalar)(command)
    return command


def flattened(options: dict[str, Any]) -> dict[str, Any]:
    """Flatten the values of an option: a range of ports has several, an unset variable none, an allow list is one."""
    rules = ("route_deny", "route_deny_add", "route_rate_limit", "route_rate_limit_add")
    for name in ("publish", "publish_add", "publish_rm", *rules):
        if name in options:
            options[name] = tuple(each for several in options[name] for each in several)
    if "allow_from" in options:
        options["allow_from"] = ",".join(options["allow_from"])
    for name in ("env", "env_add"):
        if name in options:
            options[name] = tuple(variable for variable in options[name] if variable)
    return options
