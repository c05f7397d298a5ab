"""The container of a service's tasks, from Docker's JSON."""

import msgspec

from covey import limits
from covey.errors import InvalidArgument
from covey.model.containers.seccomp import parse_profile
from covey.model.specs import (
    ContainerSpec,
    DnsConfig,
    FileReference,
    HealthCheck,
    LogConfig,
    Mount,
    TmpfsOptions,
    Ulimit,
)
from covey.model.states import MountKind

from ..common import DockerDriver
from ..containers import (
    EXEC,
    UNCONFINED,
    DockerBindOptions,
    DockerContainerSpec,
    DockerFileTarget,
    DockerMount,
    DockerPrivileges,
    DockerTmpfsOptions,
    DockerVolumeOptions,
)
from ..plain_fields import from_docker

_WINDOWS = "this is for Windows, and Covey runs Linux containers; leave it out"
_ID_DIGITS_MAX = 20
_DEFAULT = ("", "default")


def container_spec(spec: DockerContainerSpec, log: DockerDriver | None) -> ContainerSpec:
    """Translate a container, and how its output is stored. Raises `InvalidArgument` for what Covey does not have."""
    if spec.Isolation not in _DEFAULT:
        raise InvalidArgument(f"Isolation {spec.Isolation!r}: {_WINDOWS}")
    image, digest = _image(spec.Image)
    dns, health = spec.DNSConfig, spec.Healthcheck
    container = ContainerSpec(
        **from_docker(spec),
        image=image,
        image_digest=digest,
        stop_grace_ns=limits.stop_grace_ns if spec.StopGracePeriod is None else spec.StopGracePeriod,
        mounts=tuple(_mount(each) for each in spec.Mounts),
        init=bool(spec.Init),
        capability_add=tuple(_capability(name) for name in spec.CapabilityAdd),
        capability_drop=tuple(_capability(name) for name in spec.CapabilityDrop),
        ulimits=tuple(Ulimit(each.Name, each.Soft, each.Hard) for each in spec.Ulimits),
        hosts=tuple(entry for line in spec.Hosts for entry in _hosts(line)),
        dns=DnsConfig(dns.Nameservers, dns.Search, dns.Options) if dns and dns != type(dns)() else None,
        health=HealthCheck(
            health.Test,
            health.Interval,
            health.Timeout,
            health.StartPeriod,
            health.StartInterval,
            health.Retries,
        )
        if health and health != type(health)()
        else None,
        secrets=tuple(_reference(each.SecretID, each.SecretName, each.File) for each in spec.Secrets),
        configs=tuple(_reference(each.ConfigID, each.ConfigName, each.File) for each in spec.Configs),
        log=LogConfig(log.Name, log.Options) if log and log != DockerDriver() else None,
    )
    return _with_privileges(container, spec.Privileges or DockerPrivileges())


def _image(text: str) -> tuple[str, str]:
    """Split `nginx:stable@sha256:...`, which is how clients pin a tag, into the tag and its digest."""
    name, _, digest = text.partition("@")
    tagged = ":" in name.rpartition("/")[2]
    return (name, digest) if digest and tagged else (text, "")


def _capability(name: str) -> str:
    return name.upper().removeprefix("CAP_")


def _hosts(line: str) -> tuple[str, ...]:
    """Turn `10.0.0.7 db cache`, as in /etc/hosts, into `db:10.0.0.7` and `cache:10.0.0.7`."""
    address, *names = line.split() or [""]
    if not names:
        raise InvalidArgument(f"Hosts {line!r} is not ADDRESS NAME, such as 10.0.0.7 db")
    return tuple(f"{name}:{address}" for name in names)


def _with_privileges(container: ContainerSpec, asked: DockerPrivileges) -> ContainerSpec:
    if asked.CredentialSpec:
        raise InvalidArgument(f"CredentialSpec: {_WINDOWS}")
    if asked.SELinuxContext:
        raise InvalidArgument("SELinuxContext: SELinux labels are not supported; leave it out")
    seccomp, apparmor = asked.Seccomp, asked.AppArmor
    profile = ""
    if seccomp and seccomp.Mode == "custom":
        profile = seccomp.Profile.decode(errors="replace")
        parse_profile(profile)
        profile = msgspec.json.format(profile, indent=-1)
    elif seccomp and seccomp.Mode not in (*_DEFAULT, UNCONFINED):
        raise InvalidArgument(f"Seccomp {seccomp.Mode!r} is not default, unconfined or custom")
    if apparmor and apparmor.Mode not in (*_DEFAULT, "disabled"):
        raise InvalidArgument(f"AppArmor {apparmor.Mode!r} is not default or disabled")
    return msgspec.structs.replace(
        container,
        seccomp_unconfined=bool(seccomp and seccomp.Mode == UNCONFINED),
        seccomp_profile=profile,
        apparmor_profile=UNCONFINED if apparmor and apparmor.Mode == "disabled" else "",
        no_new_privileges=asked.NoNewPrivileges,
    )


_MOUNTS = {kind.name.lower(): kind for kind in MountKind}


def _mount(mount: DockerMount) -> Mount:
    kind = _MOUNTS.get(mount.Type.lower() or "bind")
    if kind is None:
        raise InvalidArgument(
            f"mount {mount.Target}: type {mount.Type!r} is not supported; use {', '.join(_MOUNTS)}"
        )
    bind, volume = mount.BindOptions or DockerBindOptions(), mount.VolumeOptions or DockerVolumeOptions()
    driver = volume.DriverConfig or DockerDriver()
    return Mount(
        kind=kind,
        source=mount.Source,
        target=mount.Target,
        read_only=mount.ReadOnly,
        propagation=bind.Propagation.lower(),
        no_copy=volume.NoCopy,
        labels=volume.Labels,
        tmpfs=_tmpfs(mount) if kind is MountKind.TMPFS else None,
        volume_driver=driver.Name,
        volume_options=driver.Options,
        subpath=volume.Subpath,
        not_recursive=bind.NonRecursive,
    )


def _tmpfs(mount: DockerMount) -> TmpfsOptions:
    asked = mount.TmpfsOptions or DockerTmpfsOptions()
    for option in asked.Options:
        if option not in (EXEC, ("noexec",)):
            raise InvalidArgument(
                f"mount {mount.Target}: the tmpfs option {'='.join(option)!r} is not supported; use exec or noexec"
            )
    return TmpfsOptions(asked.SizeBytes, asked.Mode or TmpfsOptions().mode, asked.Options[-1:] == (EXEC,))


def _reference(id: str, name: str, file: DockerFileTarget | None) -> FileReference:
    if file is None:
        raise InvalidArgument(f"the file of {name or id!r} is missing; name where the container sees it")
    if not all(each.isdecimal() and len(each) <= _ID_DIGITS_MAX for each in (file.UID, file.GID)):
        raise InvalidArgument(f"{name or id}: the owner {file.UID}:{file.GID} must be two numbers")
    return FileReference(
        id or name, name, target=file.Name, uid=int(file.UID), gid=int(file.GID), mode=file.Mode
    )
