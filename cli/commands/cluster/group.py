"""`covey cluster`: the group, the status of the managers, and the settings."""

import time
from collections.abc import Iterator
from typing import Any

import click
from click import echo
from msgspec.structs import replace

from cli import option_headings
from cli.app import OK, REFUSED, print_warnings, run
from cli.cluster_options import settings_in_fields, settings_options
from cli.encryption import encryption_text, switch_networks
from cli.help_layout import SectionedCommand
from cli.lazy_group import LazyCommand, LazyGroup
from cli.options import BoundedInt, ParsedType, example, given_options, output_format_of_one
from cli.show.jsonable import formatted
from cli.show.problems import problem_lines
from cli.show.templates import ListTemplate
from covey import limits
from covey.client.autolock import wait_autolock_applied
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import ClusterStatus, ManagerStatus, Reachability
from covey.errors import InvalidArgument
from covey.feature_level import FEATURE_LEVEL, STRICT_REVISIONS
from covey.model.backup_schedules import CLUSTER_DEFAULT, NEVER, VOLUME_DEFAULT, cluster_policy, volume_policy
from covey.model.backups import policy_text
from covey.model.cluster.pause import pause_words
from covey.model.objects import AuditSummary, Cluster
from covey.model.quantity import age, duration_ns, duration_text, elapsed_text, wait_text
from covey.model.routing.routes import proxy_protocol_subnets, route_settings
from covey.model.specs import BackupPolicy, DataWait, ProxyProtocol, RouteSettings
from covey.parse.backup import cluster_setting
from covey.parse.data_wait import cluster_wait
from covey.parse.routes import trusted_proxies
from covey.wording import text
from covey.wording.nodes import manager_word

from ..host.autolock import hand_over_key

_PORT = BoundedInt(1, 65535)
_SWITCHES = {  # options with two words: their fields, and the word that means True
    "ingress": ("closed_ingress", "closed"),
    "confinement": ("strict_confinement", "strict"),
    "image_checks": ("image_checks", "on"),
    "new_node_routes": ("new_node_routes_denied", "deny"),
}
_ROUTE_SETTINGS = RouteSettings.__struct_fields__

_LAZY = {
    "backup": LazyCommand("cluster.backup", "Back up the whole cluster to FILE."),
    "restore": LazyCommand("cluster.backup", "Restore a cluster from the backup FILE."),
    "recover": LazyCommand("cluster.recover", "Restore a cluster from its scheduled backups."),
    "resume": LazyCommand("cluster.resume", "Resume what is paused after a restore of the cluster."),
    "test-notifications": LazyCommand(
        "cluster.notifications", "Send a test to each receiver of notifications."
    ),
    "upgrade": LazyCommand("cluster.upgrade", "Upgrade all hosts through ssh, one at a time."),
    "patch": LazyCommand("cluster.patch", "Update Debian's packages on all hosts, and reboot them."),
    "set-store": LazyCommand("cluster.store", "Change how the managers connect to etcd."),
    "rebalance": LazyCommand("cluster.rebalance", "Rebalance tasks across the nodes of the cluster."),
    "ca": LazyCommand("cluster.ca", "Show the root certificate of the cluster, or rotate it."),
    "client-certificate": LazyCommand(
        "cluster.client_certificate",
        "Create a certificate for access from another machine.",
    ),
}


@click.group(cls=LazyGroup, lazy=_LAZY)
def cluster() -> None:
    """Manage the cluster: status, settings, client certificates, backup and restore."""


@cluster.command(epilog=example("covey cluster status", "covey cluster status --format json"))
@output_format_of_one
@click.pass_obj
def status(host: Host, form: str | ListTemplate) -> int:
    """Show the managers, and what is wrong with the cluster.

    Problems are listed the worst first, each with its cause and what to do. It works without a quorum: every
    manager reports what it knows. The exit code is 1 if there is no quorum.
    """

    async def work() -> ClusterStatus:
        async with connect(host) as manager:
            return await manager.status(problems=True)

    status = run(work)
    echo(formatted(form, [status], lambda: _status_text(status)))
    return OK if status.has_quorum else REFUSED


@cluster.command(
    cls=SectionedCommand,
    headings=option_headings.CLUSTER_UPDATE,
    epilog=example(
        "covey cluster update --task-history-limit 2", "covey cluster update --dispatcher-heartbeat 5s"
    ),
)
@settings_options
@click.option(
    "--data-wait",
    type=ParsedType("duration", cluster_wait),
    help="How long tasks wait for the nodes that have their volumes, unless their service overrides it: a duration, "
    f"forever, or auto ({duration_text(limits.data_wait_ns)} for replicas with separate volumes, else forever).",
)
@click.option(
    "--rebalance-after",
    "rebalance_after_ns",
    type=ParsedType("duration", duration_ns),
    help="Move tasks to a node once it has been healthy for this long, as `covey cluster rebalance` does; 0: never.",
)
@click.option(
    "--ingress",
    type=click.Choice(["closed", "open"]),
    help="On a closed ingress network, tasks can reach each other only on target ports that "
    "are published without an allow list. On an open one they can reach all ports.",
)
@click.option(
    "--confinement",
    type=click.Choice(["strict", "legacy"]),
    help="With strict, the default seccomp and AppArmor profiles refuse what Docker's refuse, such as new namespaces "
    "and mounts. Running tasks keep their profiles until they are replaced.",
)
@click.option(
    "--new-node-routes",
    type=click.Choice(["allow", "deny"]),
    help="Whether hosts that join as workers serve routes, and so get their private keys. With deny, each needs "
    "`covey node update --routes allow`. [default: allow]",
)
@click.option(
    "--notify",
    "notify_secret",
    metavar="SECRET",
    help="Send the cluster's problems to the URLs in this secret, one per line: mail, webhooks and chat "
    "services, in Apprise's format. A line heartbeat=URL is called each minute. none: send nothing.",
)
@click.option(
    "--notify-after",
    "notify_after_ns",
    type=ParsedType("duration", duration_ns),
    help="How long a problem must last before it is reported, or be gone before it is reported "
    "as resolved. [default: 1m]",
)
@click.option(
    "--image-checks",
    type=click.Choice(["on", "off"]),
    help="Whether the leader asks registries once a day if the tags of services have newer images. It updates nothing. "
    "[default: on]",
)
@click.option(
    "--backup",
    type=ParsedType("settings", lambda text: cluster_setting(text, CLUSTER_DEFAULT)),
    help="When the cluster's state and images are backed up: settings as for a service's --backup, default or none. "
    f"[default: {policy_text(CLUSTER_DEFAULT)}]",
)
@click.option(
    "--volume-backup",
    type=ParsedType("settings", lambda text: cluster_setting(text, VOLUME_DEFAULT)),
    help="When the services without a --backup are backed up: settings as for that, default or none. "
    f"[default: {policy_text(VOLUME_DEFAULT)}]",
)
@click.option("--route-http-port", type=_PORT, help="Port on which nodes serve routes by HTTP. [default: 80]")
@click.option(
    "--route-https-port", type=_PORT, help="Port on which nodes serve routes by HTTPS. [default: 443]"
)
@click.option(
    "--route-trusted-proxies",
    type=ParsedType("subnets", trusted_proxies),
    help="Addresses or subnets of the load balancers in front of routes, comma-separated, or "
    "none. Their X-Forwarded-For and X-Forwarded-Proto are trusted.",
)
@click.option(
    "--route-proxy-protocol",
    type=ParsedType("subnets", lambda text: ProxyProtocol(trusted_proxies(text))),
    help="Addresses or subnets of TCP load balancers that begin each connection to a route with the PROXY protocol, "
    "or none. Their connections without it are refused.",
)
@click.pass_obj
def update(host: Host, /, **options: Any) -> None:
    """Change the settings of the cluster. Without options, show them."""
    chosen = settings_in_fields(given_options(options))
    of_routes = {name: value for name in _ROUTE_SETTINGS if (value := options[f"route_{name}"]) is not None}
    chosen = {name: value for name, value in chosen.items() if not name.startswith("route_")}
    encrypts = chosen.pop("encrypt_networks", None)
    for option, (field, word) in _SWITCHES.items():
        if given := chosen.pop(option, None):
            chosen[field] = given == word
    if options["notify_secret"] == "":  # as from a variable that is not set
        raise InvalidArgument("--notify: the name is empty; name a secret, or none")
    if chosen.get("notify_secret") == "none":
        chosen["notify_secret"] = ""

    async def work() -> Cluster:
        async with connect(host) as manager:

            async def act() -> Cluster:
                found = await manager.cluster()
                if of_routes:
                    chosen["routes"] = replace(route_settings([found]), **of_routes)
                spec = replace(found.spec, **chosen)
                if not spec.autolock and not found.spec.autolock:
                    spec = replace(spec, autolock=None)  # so no manager has to apply anything
                if chosen:
                    await manager.update_cluster(found.meta.version, spec)
                if chosen.get("refuse_risky_changes") is False:
                    await _warn_of_older_managers(manager, "--risky-changes warn", "refuse risky changes")
                if chosen.get("backup") == NEVER:
                    await _warn_of_older_managers(manager, "--backup none", "save the cluster's state")
                if spec.autolock is False:
                    await wait_autolock_applied(host)
                return replace(found, spec=spec)

            if encrypts is not None:
                await switch_networks(manager, encrypts=encrypts)
            return await retry_on_conflict(act)

    _print_settings(run(work))

    async def show_key() -> None:
        async with connect(host) as manager:
            await hand_over_key(host, manager)

    if chosen.get("autolock"):
        echo()
        run(show_key)


async def _warn_of_older_managers(manager: ClusterClient, setting: str, otherwise: str) -> None:
    """A leader of the last release forgets a `setting` that is its default."""
    if (await manager.cluster()).feature_level < FEATURE_LEVEL:
        print_warnings(
            [
                f"managers of the last release do not store {setting}, and upgraded ones {otherwise} "
                "without it; repeat this command once all managers are upgraded"
            ]
        )


@cluster.command(
    "accept-loss",
    short_help="Accept that the managers have lost changes, and continue.",
    epilog=example("covey cluster accept-loss"),
)
@click.pass_obj
def accept_loss(host: Host) -> None:
    """Continue without changes that the managers have lost.

    After a start from an old disk or a restored etcd, nodes that have seen newer changes keep their tasks and follow no
    manager. With this command they follow the state that is left, and stop the tasks that it does not have.
    """

    async def work() -> tuple[str, ...]:
        async with connect(host) as manager:
            return await manager.accept_loss()

    echo(
        f"The loss is accepted. These nodes will resynchronize with the managers within seconds: {', '.join(run(work))}"
    )


def _backups_text(found: Cluster, policy: BackupPolicy | None, stated: BackupPolicy | None) -> str:
    if policy is not None:
        return policy_text(policy)
    if stated == NEVER:
        return "off"
    return "off, until you choose" if found.backups.secret_id else "off, until there is a destination"


def _print_settings(found: Cluster) -> None:
    spec = found.spec
    history = spec.task_history_per_slot
    echo(f"Task history limit: {'all' if history < 0 else history}")
    echo(f"Dispatcher heartbeat: {duration_text(spec.heartbeat_period_ms * 1_000_000)}")
    echo(f"Node certificates: valid for {duration_text(spec.node_certificate_ns)}")
    echo(f"Encrypted networks: {encryption_text(spec)}")
    echo(f"Encryption keys: replaced every {duration_text(spec.tunnel_rotation_ns)}")
    echo(f"Data wait: {_data_wait_text(spec.data_wait)}")
    echo(f"Risky changes: {'warn' if spec.refuse_risky_changes is False else 'refuse'}")
    echo(f"Autolock: {'on' if spec.autolock else 'off'}")
    echo(f"Routes on new workers: {'denied' if spec.new_node_routes_denied else 'allowed'}")
    echo(f"Ingress network: {'closed' if spec.closed_ingress else 'open'}")
    echo(f"Confinement of new tasks: {_confinement_text(found)}")
    echo(f"Notifications: {_notifications_text(found)}")
    echo(f"Checks for newer images: {'off' if spec.image_checks is False else 'once a day'}")
    echo(f"Backups of the cluster: {_backups_text(found, cluster_policy(found), spec.backup)}")
    echo(f"Backups of volumes: {_backups_text(found, volume_policy(found), spec.volume_backup)}")
    after_ns = spec.rebalance_after_ns
    echo(
        f"Rebalancing: {f'once a node has been healthy for {duration_text(after_ns)}' if after_ns else 'off'}"
    )
    routes = spec.routes or RouteSettings()
    trusted = ", ".join(routes.trusted_proxies) or "none"
    echo(
        f"Routes: HTTP on port {routes.http_port}, HTTPS on port {routes.https_port}; trusted proxies: {trusted}"
    )
    if senders := proxy_protocol_subnets(routes):
        echo(f"PROXY protocol: from {', '.join(senders)}")


def _confinement_text(found: Cluster) -> str:
    if found.spec.strict_confinement is None and found.feature_level >= STRICT_REVISIONS.level:
        return "strict (for services from before the upgrade: from their next update)"
    return "strict" if found.spec.strict_confinement else "legacy"


def _notifications_text(found: Cluster) -> str:
    if not found.spec.notify_secret:
        return "off"
    after = duration_text(found.spec.notify_after_ns or limits.notify_after_s * 10**9)
    return "; ".join(
        (f"to the URLs in secret {found.spec.notify_secret}, after {after}", *(pause_words(found) or ()))
    )


def _data_wait_text(wait: DataWait | None) -> str:
    if wait is None or wait == DataWait():
        return f"auto ({wait_text(limits.data_wait_ns)} for replicas with separate volumes, else forever)"
    if wait.single_ns == wait.others_ns:
        return wait_text(wait.single_ns)
    single, others = wait_text(wait.single_ns), wait_text(wait.others_ns)
    return f"{others} for replicas with separate volumes, else {single}"


def _status_text(status: ClusterStatus) -> str:
    voters = [manager for manager in status.managers if manager.voter]
    answering = [manager for manager in voters if manager.reachability is Reachability.REACHABLE]
    leader = next((manager for manager in status.managers if manager.leader), None)
    own = next((manager for manager in status.managers if manager.node_id == status.answered_by), None)
    lines = [
        f"Quorum: {'yes' if status.has_quorum else 'no'} ({len(answering)} of {len(voters)} managers respond)",
        f"Leader: {f'{leader.hostname} ({leader.address})' if leader else 'none'}",
        f"Store: {status.store}, term {status.term}, epoch {status.epoch}",
        f"Reported by: {own.hostname if own else status.answered_by}, at entry {status.applied_index}"
        + _silence(status, leader),
        *_audit(status.audit),
        "",
        text.table(
            ("ID", "HOSTNAME", "ADDRESS", "MANAGER STATUS", "BEHIND", "ROUND TRIP"),
            [
                (
                    each.node_id,
                    each.hostname,
                    each.address,
                    manager_word(each),
                    _behind(each),
                    _round_trip(each),
                )
                for each in status.managers
            ],
        ),
    ]
    if status.problems:
        lines += ["", *problem_lines(status.problems, status.more_problems, time.time_ns())]
    if status.notes:
        lines += ["", *(f"Note: {sentence}" for sentence in status.notes)]
    return "\n".join(lines)


def _audit(last: AuditSummary) -> Iterator[str]:
    if last.at_ns:
        problems = ", ".join(f"{each.number} {each.kind}" for each in last.counts)
        found = f"problems: {problems} (see `covey system audit`)" if problems else "no problems"
        when = text.ago(last.at_ns, time.time_ns())
        yield f"Last audit of the managers: {found}, {last.compared} items checked, {when}"


def _silence(status: ClusterStatus, leader: ManagerStatus | None) -> str:
    if leader is not None:
        return ""
    if status.leader_silent_ms < 0:
        return ", which has not seen a leader since it started"
    return f", which last heard from a leader {age(status.leader_silent_ms / 1000)} ago"


def _behind(manager: ManagerStatus) -> str:
    return "" if manager.behind_entries < 0 else str(manager.behind_entries)


def _round_trip(manager: ManagerStatus) -> str:
    return elapsed_text(max(round(manager.round_trip_us / 1000), 1)) if manager.round_trip_us else ""
