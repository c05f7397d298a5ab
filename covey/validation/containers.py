"""Checks what a service's spec says of its containers, with their devices and the namespaces that they share."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from ipaddress import ip_address

from covey import limits
from covey.errors import InvalidArgument
from covey.model.address import HOST_GATEWAY
from covey.model.containers.capability import CAPABILITIES
from covey.model.containers.node_access import HOST, is_cdi_name, is_plain_path
from covey.model.containers.seccomp import parse_profile
from covey.model.containers.signals import signal_number
from covey.model.images import reference
from covey.model.logs.log_drivers import check_log, is_set
from covey.model.logs.log_limits import ATTRIBUTE_OPTIONS, other_file_options
from covey.model.placement.sidecars import OWNERS_PROCESSES
from covey.model.specs import (
    ContainerSpec,
    Device,
    FileReference,
    HealthCheck,
    LogConfig,
    Mount,
    RegistryAuth,
    ServiceSpec,
    file_target,
)
from covey.model.states import MountKind
from covey.model.templates import expansion, secret_variables
from covey.model.volumes import options_fault
from covey.option import checking
from covey.patterns import searcher

from .errors import (
    check_labels,
    check_unique,
    invalid,
    is_address,
    is_word,
)
from .user_namespace import check_user_namespace

_DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_SYSCTL = re.compile(r"[a-z0-9_-]+(?:[./][a-z0-9_*-]+)+", re.IGNORECASE)
_ULIMITS = frozenset(
    "as core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack".split()
)
_PROPAGATIONS = frozenset(("private", "rprivate", "shared", "rshared", "slave", "rslave"))
_USER = re.compile(r"[^:\s]+(:[^:\s]+)?")
_NO_CHECK = ("NONE",)

_RATE_MIN = 2  # cgroup v2 refuses 1
_OPERATIONS_MAX, _BYTES_MAX = 2**32 - 1, 2**63 - 1
_IPC_SYSCTLS = ("kernel.msg", "kernel.sem", "kernel.shm", "fs.mqueue.")


def check_container(spec: ServiceSpec) -> None:
    """Check everything that would otherwise fail only when an agent starts the task."""
    container = spec.task.container
    with checking("image"):
        reference.parse(container.image)
    expansion.check_container(spec)
    _check_texts(container)
    _check_users(container)
    digest = container.image_digest
    if digest and not _DIGEST.fullmatch(digest):
        raise invalid(
            "image-digest",
            digest,
            "is not an image digest, which is sha256: and 64 hexadecimal digits; leave it empty",
        )
    check_labels("container-label", container.labels)
    if container.workdir and not container.workdir.startswith("/"):
        raise invalid("workdir", container.workdir, "is not an absolute path; start it with /")
    with checking("stop-signal"):
        signal_number(container.stop_signal)
    for mount in container.mounts:
        _check_mount(mount)
    targets = [expansion.mounted_at(mount.target) for mount in container.mounts]
    check_unique("mount", targets, "is the target of two mounts; use another target for one of them")
    for field, names in (("cap-add", container.capability_add), ("cap-drop", container.capability_drop)):
        for name in names:
            if name.upper().removeprefix("CAP_") not in CAPABILITIES | {"ALL"}:
                raise invalid(
                    field, name, "is not a Linux capability; use ALL, or one of those in `man 7 capabilities`"
                )
    _check_names(container)
    _check_kernel_settings(container)
    if container.health is not None:
        _check_health(container.health)
    check_references(container)
    _check_isolation(container)
    check_user_namespace(spec)
    check_devices(container)
    if container.log is not None:
        with checking("log-opt"):
            check_log(container.log)


def check_references(container: ContainerSpec) -> None:
    """Check where the container sees its secrets and configs. Whether they exist, only managers know."""
    targets = [expansion.mounted_at(mount.target) for mount in container.mounts]
    plain = {name for name, equals, _ in (each.partition("=") for each in container.env) if equals}
    given = Counter(each.env for each in container.secrets)
    for noun, references in (("secret", container.secrets), ("config", container.configs)):
        for file in references:
            name, target = file.name or file.file, file_target(noun, file)
            if not file.file:
                raise invalid(noun, "", "has no name; give source=NAME")
            if file.version < 0:
                raise invalid(noun, file.version, "is not a version; use 0 for the newest one")
            if file.env:
                with checking(noun):
                    _check_variable(noun, file, plain, given)
                continue
            if "\0" in target or ".." in target.split("/") or target.endswith("/"):
                raise invalid(
                    f"{noun} {name}: target", file.target, "is not the path of a file in the container"
                )
            for field, id in (("uid", file.uid), ("gid", file.gid)):
                if not 0 <= id < 1 << 32:
                    raise invalid(
                        f"{noun} {name}: {field}", id, "is out of range; use a number from 0 to 4294967295"
                    )
            if not 0 <= file.mode <= 0o7777:
                raise invalid(
                    f"{noun} {name}: mode", oct(file.mode), "is not a file mode; write one like 0440"
                )
            targets.append(target)
        with checking(noun):
            check_unique(
                "target", targets, "is given twice; use another target for one of the files or mounts"
            )


def _check_variable(noun: str, file: FileReference, plain: set[str], given: Counter[str]) -> None:
    what, default = f"{noun} {file.name or file.file}", FileReference()
    if noun != "secret":
        raise InvalidArgument(f"{what} cannot be a variable; make it a secret, or use a plain variable")
    if fault := secret_variables.name_fault(file.env):
        raise InvalidArgument(f"{what}: env {fault}")
    if (file.uid, file.gid, file.mode) != (default.uid, default.gid, default.mode):
        raise InvalidArgument(f"{what}: the variable {file.env} has no owner and no mode; leave them out")
    if file.env in plain:
        raise InvalidArgument(
            f"{what}: {file.env} is a plain variable too; remove that one (--env-rm {file.env}), or use another name"
        )
    if given[file.env] > 1:
        raise InvalidArgument(f"{what}: the variable {file.env} is given twice; keep one")


def _check_isolation(container: ContainerSpec) -> None:
    profile = container.apparmor_profile
    if profile and not is_word(profile):
        raise invalid(
            "security-opt", f"apparmor={profile}", "is not the name of an AppArmor profile, or unconfined"
        )
    if not container.seccomp_profile:
        return
    with checking("security-opt"):
        parse_profile(container.seccomp_profile)
    if container.seccomp_unconfined:
        raise invalid("security-opt", "seccomp=unconfined", "cannot be combined with a seccomp profile")


def _check_health(health: HealthCheck) -> None:
    match health.test:
        case () | ("NONE",) | ("CMD", _, *_) | ("CMD-SHELL", _):
            pass
        case ("NONE" | "CMD" | "CMD-SHELL", *_):
            problem = (
                "has the wrong number of words; use NONE alone, CMD and a program with arguments, "
                "or CMD-SHELL and a command"
            )
            raise invalid("health-cmd", health.test[0], problem)
        case (kind, *_):
            raise invalid(
                "health-cmd", kind, "is not a type of health check; start with NONE, CMD or CMD-SHELL"
            )
    if len(health.test) > 1 and not health.test[1].strip():
        raise invalid(
            "health-cmd", health.test[1], "is an empty command; give a command, or use --no-healthcheck"
        )
    if health.test == _NO_CHECK and health != HealthCheck(test=_NO_CHECK):
        raise invalid(
            "no-healthcheck",
            "NONE",
            "cannot be combined with other settings of the health check; remove those",
        )


def _check_users(container: ContainerSpec) -> None:
    """Check the form of the user and the groups. Whether they exist, the image decides."""
    if container.user and not _USER.fullmatch(container.user):
        raise invalid(
            "user", container.user, "is not a valid user; write NAME or UID, optionally with :GROUP"
        )
    for group in container.groups:
        if not is_word(group) or ":" in group:
            raise invalid("group", group, "is not a valid group; write a name or a number")
    if container.registry_auth == RegistryAuth():
        raise invalid("registry-auth", "", "has neither user name nor password; log in to the registry again")


def _check_texts(container: ContainerSpec) -> None:
    """Refuse zero bytes, at which arguments and paths would end, and words with which Linux starts no program."""
    texts = {
        "entrypoint": container.command,
        "args": container.args,
        "health-cmd": container.health.test if container.health else (),
        "user": (container.user,),
        "group": container.groups,
        "workdir": (container.workdir,),
    }
    for field, values in texts.items():
        for value in values:
            if "\0" in value:
                raise invalid(field, value[:80], "contains a zero byte; remove it")
            if len(value.encode(errors="replace")) >= limits.variable_bytes_max:
                most = limits.variable_bytes_max - 1
                raise invalid(field, value[:80], f"has more than {most} bytes; put it into a config instead")


def _check_kernel_settings(container: ContainerSpec) -> None:
    for key, value in container.sysctls.items():
        if not _SYSCTL.fullmatch(key) or "\0" in value:
            raise invalid("sysctl", key, "is not a kernel setting; write it like net.core.somaxconn=1024")
    for ulimit in container.ulimits:
        if ulimit.name not in _ULIMITS:
            raise invalid("ulimit", ulimit.name, f"is not a ulimit; use one of {', '.join(sorted(_ULIMITS))}")
        soft, hard = ulimit.soft, ulimit.hard
        if min(soft, hard) < -1 or (hard != -1 and (soft == -1 or soft > hard)):
            raise invalid(
                f"ulimit {ulimit.name}",
                f"{soft}:{hard}",
                "is not a valid SOFT:HARD; the soft limit cannot exceed the hard one, and -1 means no limit",
            )
    check_unique("ulimit", [ulimit.name for ulimit in container.ulimits], "is given twice; give it once")


def _check_names(container: ContainerSpec) -> None:
    for entry in container.hosts:
        host, _, address = entry.partition(":")
        if not host or not (address == HOST_GATEWAY or is_address(address)):
            raise invalid("host", entry, "is not NAME:ADDRESS; write it like db:10.1.0.9")
        if not is_word(host):
            raise invalid("host", entry, "has spaces or control characters in the name; remove them")
    _check_name_servers(container.dns.nameservers if container.dns else ())
    for field, words in (
        ("dns-search", container.dns.search if container.dns else ()),
        ("dns-option", container.dns.options if container.dns else ()),
    ):
        for word in words:
            if not is_word(word):
                raise invalid(field, word, "is not a single word; give each word separately")


def _check_name_servers(servers: Sequence[str]) -> None:
    """Refuse name servers that would never be asked."""
    for server in servers:
        if not is_address(server):
            raise invalid("dns", server, "is not an IP address; write one like 10.1.0.53")
        address = ip_address(server)
        if address.is_unspecified or address.is_multicast:
            raise invalid("dns", server, "is not the address of a single host; use that of a name server")
        if server == limits.dns_address:
            raise invalid(
                "dns",
                server,
                "is Covey's own DNS server, which containers always use; give an upstream server",
            )
    check_unique("dns", servers, "is given twice; give it once")
    if len(servers) > limits.dns_upstreams_max:
        most = limits.dns_upstreams_max
        raise invalid(
            "dns", servers[most], f"is one more than the maximum of {most} name servers; remove one"
        )


def _check_mount(mount: Mount) -> None:
    of_volumes = {
        "volume-nocopy": mount.no_copy,
        "volume-label": mount.labels,
        "volume-driver": mount.volume_driver,
        "volume-opt": mount.volume_options,
        "volume-subpath": mount.subpath,
    }
    if mount.kind is not MountKind.VOLUME and any(of_volumes.values()):
        option = next(name for name, value in of_volumes.items() if value)
        raise invalid(
            "mount",
            mount.target,
            f"has {option}, which only works for volumes; use type=volume, or remove it",
        )
    if mount.tmpfs is not None and mount.kind is not MountKind.TMPFS:
        raise invalid(
            "mount",
            mount.target,
            "has tmpfs options, which only work for a tmpfs; use type=tmpfs, or remove them",
        )
    if mount.propagation and mount.propagation not in _PROPAGATIONS:
        known = ", ".join(sorted(_PROPAGATIONS))
        raise invalid("bind-propagation", mount.propagation, f"is not a propagation mode; use one of {known}")
    if mount.propagation and mount.kind is not MountKind.BIND:
        raise invalid(
            "bind-propagation", mount.propagation, "only works for bind mounts; use type=bind, or remove it"
        )
    if mount.volume_driver not in ("", "local"):
        raise invalid("volume-driver", mount.volume_driver, "is not supported; use local, or leave it out")
    if fault := options_fault(mount.volume_options):
        raise invalid("volume-opt", *fault)
    if mount.subpath.startswith("/") or ".." in mount.subpath.split("/") or "\0" in mount.subpath:
        raise invalid(
            "volume-subpath",
            mount.subpath,
            "points outside the volume; give a path in it, without .. and leading /",
        )
    if mount.not_recursive and mount.kind is not MountKind.BIND:
        raise invalid("bind-recursive", "disabled", "only works for bind mounts; use type=bind, or remove it")
    check_labels("volume-label", mount.labels)


def check_devices(container: ContainerSpec) -> None:
    """Check the form of all of them. Whether a node has a device, only its agent knows."""
    for device in container.devices:
        _check_device(device)
    targets = [device.key for device in container.devices]
    check_unique("device", targets, "is given twice; use another target for one of them")
    _check_rates(container)
    for field, mode in (("pid", container.pid_mode), ("ipc", container.ipc_mode)):
        if mode not in ("", HOST) and (field, mode) != ("pid", OWNERS_PROCESSES):
            raise invalid(field, mode, "is not a mode; use host, or leave it out")
    for name in container.sysctls if container.ipc_mode else ():
        if name.replace("/", ".").startswith(_IPC_SYSCTLS):
            raise invalid(
                "sysctl", name, "is a setting of the node with ipc host; set it on the node, or remove it"
            )


def _check_device(device: Device) -> None:
    if is_cdi_name(device.source):
        if device.target or device.permissions:
            raise invalid(
                "device", device.source, "is a CDI name, which takes no target or permissions; remove them"
            )
        return
    for path in (device.source, device.key):
        if not is_plain_path(path):
            raise invalid("device", path, "is not the absolute path of a device; write it like /dev/fuse")
    letters = device.permissions
    if not set(letters) <= set("rwm") or len(set(letters)) < len(letters):
        raise invalid(
            f"device {device.source}", letters, "are not permissions; use r, w and m, each at most once"
        )


def _check_rates(container: ContainerSpec) -> None:
    for field, rates, most in (
        ("device-read-bps", container.device_read_bps, _BYTES_MAX),
        ("device-write-bps", container.device_write_bps, _BYTES_MAX),
        ("device-read-iops", container.device_read_iops, _OPERATIONS_MAX),
        ("device-write-iops", container.device_write_iops, _OPERATIONS_MAX),
    ):
        for each in rates:
            if not is_plain_path(each.path):
                raise invalid(field, each.path, "is not the absolute path of a disk; write it like /dev/sda")
            if not _RATE_MIN <= each.rate <= most:
                problem = f"is out of range; use {_RATE_MIN} to {most}, or leave it out for no limit"
                raise invalid(f"{field} {each.path}", each.rate, problem)
        check_unique(field, [each.path for each in rates], "is given twice; give it once")


def log_file_doubts(log: LogConfig | None) -> Iterator[str]:
    """Yield warnings of the options of `json-file` and `local` that do less than in Docker."""
    options = other_file_options(log)
    if named := [each for each in ATTRIBUTE_OPTIONS if each in options]:
        yield f"the node's log files do not include {', '.join(named)}; collectors can use `docker logs --details`"
    if is_set(LogConfig(options=options), "compress"):
        yield "compress has no effect: log files are not compressed; to save space, lower max-size or max-file"
    if options.get("mode") == "non-blocking" or "max-buffer-size" in options:
        yield "mode and max-buffer-size have no effect: output is written directly to a file on the node"


def log_doubts(log: LogConfig | None) -> Iterator[str]:
    """Yield warnings of checked log options that do not count as they are written."""
    for option, value in log.options.items() if log else ():
        if option.endswith("max-file") and int(value.lstrip("0")[:9]) > limits.container_log_files_max:
            yield f"{option} is above the maximum, so {limits.container_log_files_max} files are kept; write that or less"
        if option.endswith("-regex"):
            try:
                searcher(value)
            except InvalidArgument as error:
                yield f"{option} matches nothing ({error}); write it in the syntax of RE2, as for Docker"
