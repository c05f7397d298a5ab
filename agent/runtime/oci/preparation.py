"""Prepares a container on disk: directories, overlay, volumes, files to mount, runtime specification.

All of it blocks on the disk and the kernel, so `OciRuntime` runs it in a thread. Nothing here cleans up after a
failure: the caller does.
"""

import errno
import logging
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from agent.mounts import LAYERS_MAX, mount_of, mount_overlay
from agent.open_in_root import directory_in_root, link_in_root, read_in_root
from agent.runtime.runtime import HOST_NETNS, Container
from agent.volumes.io.volume_mounts import VolumeMounts
from agent.volumes.node_volumes import volume_names
from agent.volumes.volumes import Volumes
from covey import limits
from covey.errors import AlreadyExists, InvalidArgument, Unavailable
from covey.io.unix_socket import is_served
from covey.io.user_namespaces import FIRST_ID
from covey.model.containers.seccomp import parse_profile
from covey.model.specs import Mount, TmpfsOptions
from covey.model.states import MountKind

from .bundle import Bundle, ContainerNotes, ContainerRecord, RecordedPhase
from .devices import block_io, find_devices
from .docker_socket import DOCKER_SOCKET, GatewaySockets, SocketLink, replace_sockets
from .host_info import HostInfo
from .idmapped_mounts import StagedMounts
from .io.apparmor import UNCONFINED, AppArmor
from .io.programs import find_init
from .memory_files import MemoryFiles
from .node_hosts import with_node_hosts
from .seccomp import compile_default, compile_profile
from .secret_variables import write_specification
from .spec import BoundMount, clamped, specification
from .users import ContainerUser, resolve_user

_log = logging.getLogger(__name__)
_ID = re.compile(r"[a-z0-9][a-z0-9_.-]{0,63}")
_PASSWD_BYTES_MAX = 1024 * 1024
_PROPAGATIONS = ("private", "rprivate", "shared", "rshared", "slave", "rslave")
_SOURCE_TAGS = {"shared": {"shared"}, "slave": {"shared", "master"}}  # of which a source's mount needs one


class Preparation:
    """Prepares containers of one node. Safe to use from several threads."""

    def __init__(
        self,
        host: HostInfo,
        volumes: Volumes,
        volume_mounts: VolumeMounts,
        memory_files: MemoryFiles,
        cgroup_parent: str,
        gateway: GatewaySockets,
        cdi_dirs: Sequence[str],
    ) -> None:
        self._host = host
        self._volumes = volumes
        self._volume_mounts = volume_mounts
        self._memory_files = memory_files
        self._cgroup_parent = cgroup_parent.rstrip("/")
        self._gateway = gateway
        self._cdi_dirs = cdi_dirs
        self.apparmor = AppArmor()

    def cgroup(self, container_id: str) -> str:
        """The container's `cgroupsPath`: a path, or `slice:prefix:name` for systemd."""
        if self.by_systemd:
            return f"{self._cgroup_parent.rpartition('/')[2]}:covey:{container_id}"
        return f"{self._cgroup_parent}/{container_id}"

    @property
    def by_systemd(self) -> bool:
        """Whether systemd makes the cgroups. It does if it runs, and the parent is one of its slices."""
        return self._host.systemd and self._cgroup_parent.endswith(".slice")

    def prepare(
        self, container: Container, bundle: Bundle, kept: Bundle | None = None, *, with_ids: bool = False
    ) -> ContainerRecord:
        """Prepare `bundle` for the OCI runtime's `create`; returns the record that was written there.

        The container writes to the layer in `kept`, if that is given. `with_ids`: as in `StagedMounts`.

        Raises `AlreadyExists`, `InvalidArgument` for an error in the container's spec, and `Unavailable` for an error
        of the disk or the kernel.
        """
        init = find_init() if container.spec.init else ""
        _check(container, init)
        mounts, links = replace_sockets(
            container.mounts, self._gateway, lambda: is_served(Path(DOCKER_SOCKET))
        )
        _check_sources(mounts, container.made_sources)
        _warn_of_private_sources(container.id, mounts)
        try:
            return self._prepare(
                replace(container, mounts=mounts), links, bundle, init, kept or bundle, with_ids=with_ids
            )
        except OSError as error:
            full = error.errno in (errno.ENOSPC, errno.EDQUOT)
            remedy = "free some disk space" if full else "check the node"
            raise Unavailable(f"container {container.id} cannot be prepared: {error}; {remedy}") from error

    def _prepare(
        self,
        container: Container,
        links: Sequence[SocketLink],
        bundle: Bundle,
        init: str,
        files: Bundle,
        *,
        with_ids: bool,
    ) -> ContainerRecord:
        record = self._begin(container, bundle)
        for folder in (bundle.rootfs, bundle.exit_dir):
            folder.mkdir(mode=0o700)
        if files != bundle:
            bundle.kept.symlink_to(files.directory)
        if not files.upper.exists():
            files.upper.mkdir()
            files.upper.chmod(0o755)  # the container's own root directory, whatever our umask
        layers = container.layers or (str(bundle.exit_dir),)  # an image without layers is an empty directory
        bundle.lower.write_bytes(msgspec.json.encode(layers))
        durable, is_mapped = (
            container.owner is not None and not container.owner.is_temporary,
            container.spec.userns_mode,
        )
        # For a user namespace it is mounted twice: volumes are filled from one that shows the owners on disk.
        mount_overlay(
            layers, bundle.layers, files.upper, files.work, bundle.rootfs, durable=durable and not is_mapped
        )
        self._link_sockets(links, bundle.rootfs)
        spec, staged = self._specify(container, bundle, record, init), None
        if is_mapped:
            mounts = StagedMounts(bundle, container.netns, with_ids=with_ids)
            staged = mounts.stage(spec, layers, files, self._memory_files.root, durable=durable)
        values = {each.name: each.value for each in container.secret_variables}
        write_specification(bundle, spec, values, self._memory_files, staged)
        bundle.notes.write_bytes(msgspec.json.encode(_notes(container)))
        if "hooks" in spec:
            record = replace(record, has_hooks=True)
            bundle.write_record(record)
        return record

    def _begin(self, container: Container, bundle: Bundle) -> ContainerRecord:
        """Make the container's directory, with its first record."""
        try:
            bundle.directory.mkdir(mode=0o700)
        except FileExistsError:
            raise AlreadyExists(f"container {container.id} already exists; remove it first") from None
        record = ContainerRecord(
            container.id,
            RecordedPhase.CREATING,
            self._host.boot_id,
            self.cgroup(container.id),
            stop_signal=container.stop_signal,
            log_bytes_max=container.log.max_bytes,
            log_files=container.log.files,
            volumes=volume_names(container.mounts),
            shares_pids=bool(container.spec.pid_mode),
        )
        bundle.write_record(record)
        return record

    def _specify(
        self, container: Container, bundle: Bundle, record: ContainerRecord, init: str
    ) -> dict[str, object]:
        """Return the runtime specification of a container whose root is mounted."""
        identity = self._identity(container, bundle.rootfs)
        if container.spec.userns_mode:
            _check_user_namespace(container, identity)
        devices = find_devices(container, identity, self._cdi_dirs)
        profile = container.spec.apparmor_profile or (UNCONFINED if container.spec.privileged else "")
        spec = specification(
            container,
            self._host,
            rootfs=str(bundle.rootfs),
            cgroup=record.cgroup,
            identity=identity,
            mounts=self._mounts(container, bundle),
            seccomp=self._seccomp(container),
            init=init,
            apparmor=self.apparmor.profile(profile, strict=_never_mounts(container)),
            by_systemd=self.by_systemd,
            devices=devices,
            block_io=block_io(container.spec, self._host),
        )
        for what in clamped(container.spec.ulimits, self._host.rlimit_hard):
            _log.warning(
                "container %s: ulimit %s: this host does not allow a higher limit", container.id, what
            )
        if container.spec.oom_score_adj < (lowest := self._host.oom_score_adj_min):
            _log.warning("container %s: oom-score-adj is %d: this host allows no less", container.id, lowest)
        if container.spec.blkio_weight and "io weight" not in self._host.limits:
            _log.warning(
                "container %s: blkio-weight has no effect: this kernel does not support I/O weights",
                container.id,
            )
        return spec

    def _link_sockets(self, links: Sequence[SocketLink], rootfs: Path) -> None:
        """Make links to the gateway's sockets. They have the group of the socket, as many images look at it."""
        group = 0
        with suppress(FileNotFoundError):  # the gateway may be starting
            group = Path(self._gateway.directory, "docker.sock").stat().st_gid
        for link in links:
            link_in_root(rootfs, link.path, link.socket, group)

    def _seccomp(self, container: Container) -> Mapping[str, object] | None:
        spec, host = container.spec, (self._host.architecture, self._host.kernel)
        if spec.seccomp_unconfined or (spec.privileged and not spec.seccomp_profile):
            return None
        if spec.seccomp_profile:
            return compile_profile(parse_profile(spec.seccomp_profile), container.capabilities, *host)
        return compile_default(container.capabilities, *host, strict=container.strict_confinement)

    def _identity(self, container: Container, rootfs: Path) -> ContainerUser:
        passwd = read_in_root(rootfs, "/etc/passwd", _PASSWD_BYTES_MAX)
        group = read_in_root(rootfs, "/etc/group", _PASSWD_BYTES_MAX)
        return resolve_user(container.user, container.spec.groups, passwd, group)

    def _mounts(self, container: Container, bundle: Bundle) -> list[BoundMount]:
        taken = {mount.target for mount in container.mounts} | {file.target for file in container.files}
        files = {
            "hostname": f"{container.hostname or container.id[:12]}\n",
            "resolv.conf": container.resolv_conf,
            "hosts": container.hosts,
        }
        if container.netns == HOST_NETNS and not container.network_files_of:
            files["hosts"] = with_node_hosts(container.hosts, container.fallback_hosts)
        out: list[BoundMount] = []
        for name, content in files.items():
            target = f"/etc/{name}"
            if content and target not in taken:
                bundle.file(name).write_text(content)
                bundle.file(name).chmod(0o644)
                out.append(BoundMount(target, "bind", str(bundle.file(name)), ("rbind", "rprivate")))
        if container.network_files_of:
            shared = _network_files(Bundle(bundle.directory.with_name(container.network_files_of)))
            out += [each for each in shared if each.destination not in taken]
        out += [self._mount(each, number, bundle) for number, each in enumerate(container.mounts)]
        if container.mounts and bundle.kept.exists():
            bundle.volumes_filled.touch()
        for file in container.files:
            _check_target(file.target, container, bundle.rootfs)
        shift = FIRST_ID if container.spec.userns_mode else 0  # ramfs has no idmapped mounts
        owned = [replace(each, uid=each.uid + shift, gid=each.gid + shift) for each in container.files]
        return out + self._memory_files.write(container.id, owned)

    def _mount(self, mount: Mount, number: int, bundle: Bundle) -> BoundMount:
        access = "ro" if mount.read_only else "rw"
        if mount.kind is MountKind.TMPFS:
            return _tmpfs(mount.target, mount.tmpfs or TmpfsOptions(), access)
        source = mount.source
        if mount.kind is MountKind.VOLUME:
            source = str(self._volume(mount, number, bundle))
        recursive = "bind" if mount.not_recursive else "rbind"
        below = ("rro",) if mount.read_only else ()  # "ro" leaves the mounts below the source writable
        return BoundMount(
            mount.target, "bind", source, (recursive, mount.propagation or "rprivate", access, *below)
        )

    def _volume(self, mount: Mount, number: int, bundle: Bundle) -> Path:
        """The directory to mount for a volume. With options, the volume has been mounted before."""
        copy = not mount.no_copy
        mounted = bool(mount.volume_options or mount.subpath)
        if mount.volume_options:
            data = self._volume_mounts.data(bundle.id, number, mount)
        elif mount.source:
            if bundle.volumes_filled.exists() and self._volumes.named(mount.source).exists():
                copy = False  # as in Docker, a restart does not bring back deleted files
            data = self._volumes.prepare(mount.source, bundle.rootfs, mount.target, copy=copy and not mounted)
        else:
            data = bundle.directory / "volumes" / str(number) / "data"
            self._volumes.fill(data, bundle.rootfs, mount.target, copy=copy and not mounted)
        if mount.subpath:
            data = self._volume_mounts.mount_subpath(bundle.id, number, data, mount.subpath)
        if mounted and copy:
            self._volumes.prepare_mounted(mount.source, data, bundle.rootfs, mount.target)
        return data


class _SpecifiedMounts(msgspec.Struct):
    mounts: list[BoundMount]


def _network_files(owner: Bundle) -> list[BoundMount]:
    """The very files that another container has, so that what a VPN client writes there counts for its sidecars."""
    mounts = msgspec.json.decode(owner.config.read_bytes(), type=_SpecifiedMounts).mounts
    return [each for each in mounts if each.destination in ("/etc/resolv.conf", "/etc/hosts")]


def _check_user_namespace(container: Container, user: ContainerUser) -> None:
    """Refuse what only the node knows of: the image's user, and the devices behind generic resources."""
    owners = (id for each in container.files for id in (each.uid, each.gid))
    if (highest := max(user.uid, user.gid, *user.groups, *owners)) >= limits.user_namespace_ids:
        raise InvalidArgument(
            f"a user namespace has no user or group {highest}; use one below {limits.user_namespace_ids}"
        )
    if container.devices:
        raise InvalidArgument(
            f"a user namespace cannot have the device {container.devices[0].source}; use --userns host"
        )


def _never_mounts(container: Container) -> bool:
    """Whether its seccomp filter refuses mounts. Who has chosen another filter or SYS_ADMIN probably needs them."""
    chose = container.spec.seccomp_unconfined or container.spec.seccomp_profile
    return container.strict_confinement and not chose and "CAP_SYS_ADMIN" not in container.capabilities


def _tmpfs(target: str, options: TmpfsOptions, access: str) -> BoundMount:
    settings = [
        "nosuid",
        "nodev",
        "exec" if options.executable else "noexec",
        access,
        f"mode={options.mode:o}",
    ]
    if options.size_bytes:
        settings.append(f"size={options.size_bytes}")
    return BoundMount(target, "tmpfs", "tmpfs", tuple(settings))


def _check_target(target: str, container: Container, rootfs: Path) -> None:
    """Refuse a secret or config in place of a directory of the image, unless a mount hides that."""
    if any(target.startswith(f"{mount.target.rstrip('/')}/") for mount in container.mounts):
        return
    with directory_in_root(rootfs, target) as directory:
        if directory is not None:
            raise InvalidArgument(
                f"{target} is a directory in the image, and a secret or config is a file; use a target in it, such as "
                f"{target}/NAME"
            )


def check_id(container_id: str) -> None:
    """Refuse an id that cannot be the name of a directory and a cgroup."""
    if not _ID.fullmatch(container_id):
        raise InvalidArgument(
            f"container id {container_id!r} must have only lower-case letters, digits and '_.-'"
        )


def _notes(container: Container) -> ContainerNotes:
    return ContainerNotes(
        container.labels,
        container.image_id,
        container.exposed_ports,
        container.entrypoint,
        container.layers,
        container.log_origin,
        container.service,
    )


def _check(container: Container, init: str) -> None:
    """Refuse what cannot work, before anything is created."""
    check_id(container.id)
    if not container.args:
        raise InvalidArgument("neither the service nor the image has a command; give the service a command")
    if len(container.layers) > LAYERS_MAX:
        raise InvalidArgument(
            f"the image has {len(container.layers)} layers, and the kernel mounts at most {LAYERS_MAX}; build it with "
            "fewer"
        )
    if container.spec.init and not init:
        raise InvalidArgument(
            "--init needs an init program, and this node has none; install catatonit on it, or leave --init out"
        )
    if not container.cwd.startswith("/"):
        raise InvalidArgument(f"working directory {container.cwd!r} must be absolute")
    if container.netns not in ("", HOST_NETNS) and not os.path.exists(container.netns):
        raise Unavailable(f"network namespace {container.netns} does not exist")
    seen: set[str] = set()
    for mount in container.mounts:
        if not mount.target.startswith("/") or mount.target == "/" or ".." in mount.target.split("/"):
            raise InvalidArgument(f"mount target {mount.target!r} must be an absolute path other than /")
        if mount.target in seen:
            raise InvalidArgument(f"mount target {mount.target!r} is given twice; keep one")
        seen.add(mount.target)
        if mount.propagation and mount.propagation not in _PROPAGATIONS:
            raise InvalidArgument(f"bind propagation {mount.propagation!r} is not one of {_PROPAGATIONS}")
        if mount.kind is MountKind.BIND and not mount.source.startswith("/"):
            raise InvalidArgument(f"bind source {mount.source!r} of {mount.target} must be an absolute path")


def _make_source(path: Path) -> None:
    for each in reversed((path, *path.parents)):
        if not each.exists():
            try:
                each.mkdir(exist_ok=True)
                each.chmod(0o755)
            except OSError as error:
                raise InvalidArgument(
                    f"bind source {path} cannot be created: {error}; choose another"
                ) from None


def _check_sources(mounts: Sequence[Mount], made: Sequence[str]) -> None:
    """Refuse a bind of what is not on this node, unless it is to be `made`."""
    for mount in mounts:
        if mount.kind is MountKind.BIND and mount.source in made:
            _make_source(Path(mount.source))
        elif mount.kind is MountKind.BIND and not os.path.exists(mount.source):
            raise InvalidArgument(
                f"bind source {mount.source} of {mount.target} does not exist on this node; create it there, "
                "or constrain the service to nodes that have it"
            )


def _warn_of_private_sources(container_id: str, mounts: Sequence[Mount]) -> None:
    """Warn of a bind that asks for a propagation which the host's mount does not have. All else of it works."""
    for mount in mounts:
        if needed := _SOURCE_TAGS.get(mount.propagation.removeprefix("r")):
            point, tags = mount_of(mount.source)
            if not needed & tags:
                _log.warning(
                    "container %s: bind-propagation=%s of %s has no effect; run `mount --make-rshared %s` on this node",
                    container_id,
                    mount.propagation,
                    mount.source,
                    point,
                )
