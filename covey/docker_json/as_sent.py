"""Lays the wording of a single container over what is derived from its spec."""

from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from covey.model.objects import Revision
from covey.parse.exposed_ports import single_ports

from .common import DockerPart
from .container_wording import CPU_FIELDS, is_default_swap, nano_cpus_of, wording_in
from .containers import DockerContainerConfig, DockerContainerMount, DockerHostConfig, DockerMount

P = TypeVar("P", bound=DockerPart)


def config_as_sent(own: DockerContainerConfig, revision: Revision) -> DockerContainerConfig:
    """Return `Config`. Its variables are the client's, and then the image's."""
    wording = wording_in(revision)
    if wording.image_env is None:
        return own
    sent = revision.spec.task.container.env
    names = {each.partition("=")[0] for each in sent}
    present = {each.partition("=")[0]: each for each in own.Env}
    inherited = (present[name] for name in wording.image_env if name in present and name not in names)
    shown = _with_fields(own, wording.config)
    # Docker keeps a number without a protocol as it was sent.
    numbers = [key for key in shown.ExposedPorts if key.isdecimal()]
    ports = (*numbers, *single_ports(key for key in shown.ExposedPorts if not key.isdecimal()))
    return replace(shown, Env=(*sent, *inherited), ExposedPorts={each: {} for each in ports})


def host_config_as_sent(own: DockerHostConfig, revision: Revision) -> DockerHostConfig:
    """Return `HostConfig`. Where an update has changed the spec but not the wording, the spec counts."""
    fields = wording_in(revision).host
    shown = _with_fields(own, fields)
    if nano_cpus_of(*(fields.get(name, 0) for name in CPU_FIELDS)) != own.NanoCpus:
        shown = replace(shown, NanoCpus=own.NanoCpus, CpuQuota=0, CpuPeriod=0)
    elif shown.CpuQuota:
        shown = replace(shown, NanoCpus=0)
    if own.CpuShares:
        shown = replace(shown, CpuShares=own.CpuShares)
    if own.MemorySwap != own.Memory or not is_default_swap(shown.MemorySwap, own.Memory):
        shown = replace(shown, MemorySwap=own.MemorySwap)
    if (shown.RestartPolicy.Name, own.RestartPolicy.Name) != ("unless-stopped", "always"):
        shown = replace(shown, RestartPolicy=own.RestartPolicy)
    if "Mounts" in fields:  # the spec begins with these
        mounts = msgspec.convert(fields["Mounts"], tuple[DockerContainerMount, ...])
        shown = replace(shown, Mounts=tuple(map(_with_volume_options, mounts, own.Mounts)))
    return shown


def _with_fields(own: P, fields: dict[str, Any]) -> P:
    sent = msgspec.convert(fields, type(own))
    return replace(own, **{name: getattr(sent, name) for name in own.__struct_fields__ if name in fields})


def _with_volume_options(sent: DockerMount, own: DockerMount) -> DockerMount:
    has_driver = own.VolumeOptions is not None and own.VolumeOptions.DriverConfig is not None
    return replace(sent, VolumeOptions=own.VolumeOptions) if has_driver else sent
