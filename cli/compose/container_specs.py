"""The container of a service, as `docker stack deploy` would create it."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from covey.model import specs as model
from covey.model.images import reference
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind, PullPolicy
from covey.parse.devices import device

from .stack import (
    PASS_THROUGH,
    Bytes,
    ComposeBindOptions,
    ComposeDeviceRate,
    ComposeFile,
    ComposeHealthCheck,
    ComposeService,
    ComposeServiceFile,
    ComposeServiceVolume,
    ComposeVolume,
    ComposeVolumeOptions,
    Stack,
)


def full_name(name: str, key: str, stack: str) -> str:
    """Return the name in the cluster: the one that the file has, or that of the stack and the key."""
    return name or f"{stack}_{key}"


def number_or(value: int | None, default: int) -> int:
    """Return a plain number, because specs are encoded."""
    return default if value is None else int(value)


def container_spec(stack: Stack, service: ComposeService, name: str) -> model.ContainerSpec:
    """Return the container of a service of the stack called `name`, without its security options."""
    added, dropped = _capabilities(service.cap_add), _capabilities(service.cap_drop)
    dns = model.DnsConfig(service.dns, service.dns_search, service.dns_opt)
    health = _health(service.healthcheck) if service.healthcheck else model.HealthCheck()
    log = service.logging
    image, digest = _image(service.image)
    return model.ContainerSpec(
        image=image,
        image_digest=digest,
        env=tuple(
            sorted(key if value is None else f"{key}={value}" for key, value in service.environment.items())
        ),
        labels={**service.labels, NAMESPACE_LABEL: name},
        stop_grace_ns=number_or(service.stop_grace_period, model.ContainerSpec().stop_grace_ns),
        mounts=tuple(_mount(stack, each, name) for each in service.volumes),
        init=bool(service.init),
        open_stdin=service.stdin_open and not service.tty,  # a terminal is an input that stays open
        capability_add=added,
        capability_drop=tuple(each for each in dropped if each not in added),
        ulimits=tuple(
            model.Ulimit(key, each.soft, each.hard) for key, each in sorted(service.ulimits.items())
        ),
        dns=None if dns == model.DnsConfig() else dns,
        health=None if health == model.HealthCheck() else health,
        secrets=_references(service.secrets, stack.secrets, name),
        configs=_references(service.configs, stack.configs, name),
        log=model.LogConfig(log.driver, log.options) if log and (log.driver or log.options) else None,
        pull=PullPolicy.__members__.get(service.pull_policy.upper(), PullPolicy.MISSING),
        devices=tuple({each.key: each for each in map(device, service.devices)}.values()),
        blkio_weight=service.blkio_config.weight,
        device_read_bps=_rates(service.blkio_config.device_read_bps),
        device_write_bps=_rates(service.blkio_config.device_write_bps),
        device_read_iops=_rates(service.blkio_config.device_read_iops),
        device_write_iops=_rates(service.blkio_config.device_write_iops),
        **{target.field: _plain(getattr(service, key)) for key, (_, target) in PASS_THROUGH.items()},
    )


def _rates(limits: Iterable[ComposeDeviceRate]) -> tuple[model.DeviceRate, ...]:
    """Return one limit for each disk: that of the last file, as with devices at the same path."""
    return tuple({each.path: model.DeviceRate(each.path, each.rate) for each in limits}.values())


def _plain(value: Any) -> Any:
    """Return a size as a plain number, because specs are encoded."""
    return int(value) if isinstance(value, Bytes) else value


def _image(text: str) -> tuple[str, str]:
    """Return an image with its tag, as Docker's client stores it. A digest stands apart if there is a tag as well."""
    image = reference.parse(text)
    if image.tag and image.digest:
        return replace(image, digest="").familiar, image.digest
    return image.familiar, ""


def _capabilities(names: Iterable[str]) -> tuple[str, ...]:
    found = sorted({name.upper().removeprefix("CAP_") for name in names})
    return ("ALL",) if "ALL" in found else tuple(found)


def _health(check: ComposeHealthCheck) -> model.HealthCheck:
    if check.disable:
        return model.HealthCheck(test=("NONE",))
    return model.HealthCheck(
        test=check.test,
        interval_ns=number_or(check.interval, 0),
        timeout_ns=number_or(check.timeout, 0),
        start_period_ns=number_or(check.start_period, 0),
        start_interval_ns=number_or(check.start_interval, 0),
        retries=check.retries or 0,
    )


def _mount(stack: Stack, mount: ComposeServiceVolume, name: str) -> model.Mount:
    kind = MountKind[mount.type.upper()]
    found = model.Mount(kind=kind, source=mount.source, target=mount.target, read_only=mount.read_only)
    match kind:
        case MountKind.BIND:
            options = mount.bind or ComposeBindOptions()
            return replace(
                found, propagation=options.propagation, not_recursive=options.recursive == "disabled"
            )
        case MountKind.TMPFS:
            size, mode = (mount.tmpfs.size, mount.tmpfs.mode) if mount.tmpfs else (0, None)
            return replace(found, tmpfs=model.TmpfsOptions(size, number_or(mode, model.TmpfsOptions().mode)))
        case _ if not mount.source:
            return replace(found, no_copy=bool(mount.volume and mount.volume.nocopy))
        case _:
            volume, own = (
                stack.volumes.get(mount.source, ComposeVolume()),
                mount.volume or ComposeVolumeOptions(),
            )
            found = replace(
                found,
                source=full_name(volume.name, mount.source, name),
                no_copy=own.nocopy,
                subpath=own.subpath,
            )
            if volume.external:
                return found
            return replace(
                found,
                labels={**volume.labels, NAMESPACE_LABEL: name},
                volume_driver=volume.driver,
                volume_options=volume.driver_opts,
            )


def _references(
    used: Sequence[ComposeServiceFile], known: Mapping[str, ComposeFile], name: str
) -> tuple[model.FileReference, ...]:
    found = list[model.FileReference]()
    for each in used:
        stored = full_name(known[each.source].name, each.source, name)
        # A variable has the target that `docker stack deploy` sends for it, so that this keeps it a variable.
        is_ambiguous = each.env and sum((other.target or other.source) == each.source for other in used) > 1
        found.append(
            model.FileReference(
                file=stored,
                name=stored,
                target="" if is_ambiguous else each.target or each.source,
                uid=int(each.uid or 0),
                gid=int(each.gid or 0),
                mode=number_or(each.mode, model.FileReference().mode),
                env=each.env,
            )
        )
    return tuple(sorted(found, key=lambda reference: reference.name))
