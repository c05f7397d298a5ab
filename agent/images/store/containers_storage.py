"""The command lines of skopeo and containers-storage, and their output: images, layers, image configurations."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import TypeVar

import msgspec
from msgspec import Struct, field
from msgspec.json import Decoder

from agent.images.images import ImageConfig, ImageHealthcheck, ImageLayer, PresentImage, StoreContents
from covey.errors import Corrupt
from covey.model.images.reference import Reference

FROM_CLUSTER = "covey-from-cluster"
"""The name of a data item that only images from the cluster have."""
PULLED = "covey-pulled-"
"""Begins the name of a data item that records a pull. A `repository_key`, @ and the digest follow."""

_OPTION = "overlay.skip_mount_home=true"


class StoreCommands(Struct, frozen=True, gc=False):
    """Builds command lines for one store on disk: `root` has the images, `run` what ends with a reboot."""

    root: str
    run: str

    def containers_storage(self, program: str, *arguments: str) -> list[str]:
        """A command line of containers-storage."""
        place = [
            "--graph",
            self.root,
            "--run",
            self.run,
            "--storage-driver",
            "overlay",
            "--storage-opt",
            _OPTION,
        ]
        return [program, *place, *arguments]

    def pull(
        self,
        skopeo: str,
        source: Reference | Path,
        reference: Reference,
        *,
        checks: Sequence[str],
        downloads: str,
        options: Sequence[str],
    ) -> list[str]:
        """The command line that copies an image from a registry or a folder into this store, as `reference.pull_name`.

        `checks` are skopeo's options for signatures, and `options` those for the registry: a secret never appears in a
        command line. It keeps layers in the directory `downloads` until they are unpacked.
        """
        argv = [skopeo, "--tmpdir", downloads, *checks]
        argv += [] if isinstance(source, Path) else ["--debug"]  # only that shows a wait for a rate limit
        argv += ["copy", "--quiet", "--retry-times", "1", *options]
        place = f"containers-storage:[overlay@{self.root}+{self.run}:{_OPTION}]{reference.pull_name}"
        return [*argv, f"dir:{source}" if isinstance(source, Path) else f"docker://{source.pull_name}", place]


class StoredImage(Struct, frozen=True):
    """One entry of `images --json`: an image with its names and its topmost layer."""

    id: str
    names: tuple[str, ...] | None = None
    layer: str = ""
    digest: str = ""
    created: str = ""
    data: tuple[str, ...] = field(default=(), name="big-data-names")

    @property
    def config_name(self) -> str:
        """The name of the data item with the image's configuration. The image's id is its digest."""
        return f"sha256:{self.id}"


class StoredLayer(Struct, frozen=True):
    """One entry of `layers --json`."""

    id: str
    parent: str = ""
    bytes: int = field(default=0, name="diff-size")
    digest: str = field(default="", name="diff-digest")
    compressed_digest: str = field(default="", name="compressed-diff-digest")


class _Health(Struct, frozen=True):
    """A `Healthcheck`, as Docker writes it: durations in nanoseconds."""

    test: tuple[str, ...] | None = field(default=None, name="Test")
    interval: int | None = field(default=None, name="Interval")
    timeout: int | None = field(default=None, name="Timeout")
    start_period: int | None = field(default=None, name="StartPeriod")
    start_interval: int | None = field(default=None, name="StartInterval")
    retries: int | None = field(default=None, name="Retries")


class _Config(Struct, frozen=True):
    """The `config` object of an OCI image configuration. Almost any field can be null."""

    entrypoint: tuple[str, ...] | None = field(default=None, name="Entrypoint")
    cmd: tuple[str, ...] | None = field(default=None, name="Cmd")
    env: tuple[str, ...] | None = field(default=None, name="Env")
    user: str | None = field(default=None, name="User")
    workdir: str | None = field(default=None, name="WorkingDir")
    stop_signal: str | None = field(default=None, name="StopSignal")
    volumes: dict[str, object] | None = field(default=None, name="Volumes")
    ports: dict[str, object] | None = field(default=None, name="ExposedPorts")
    labels: dict[str, str] | None = field(default=None, name="Labels")
    health: msgspec.Raw = field(default=msgspec.Raw(b"null"), name="Healthcheck")
    shell: msgspec.Raw = field(default=msgspec.Raw(b"null"), name="Shell")


class _Configuration(Struct, frozen=True):
    architecture: str = ""
    os: str = ""
    config: _Config | None = None


T = TypeVar("T")
_IMAGES: Decoder[tuple[StoredImage, ...] | None] = Decoder(tuple[StoredImage, ...] | None)
_LAYERS: Decoder[tuple[StoredLayer, ...] | None] = Decoder(tuple[StoredLayer, ...] | None)
_CONFIGURATION = Decoder(_Configuration)
_SHELL: Decoder[tuple[str, ...] | None] = Decoder(tuple[str, ...] | None)
_HEALTH: Decoder[_Health | None] = Decoder(_Health | None)


def images(text: bytes) -> tuple[StoredImage, ...]:
    """Read the output of `images --json` or `image --json`."""
    return _decoded(_IMAGES, text, "image list") or ()


def lowerdirs(text: bytes, top: str, root: str) -> tuple[str, ...]:
    """The directories of the layers from `top` down, from the output of `layers --json`.

    Raises `Corrupt` if a layer is missing: such an image cannot run.
    """
    found = _decoded(_LAYERS, text, "layer list") or ()
    parents = {layer.id: layer.parent for layer in found}
    out: list[str] = []
    layer = top
    while layer:
        if layer not in parents or len(out) > len(parents):
            raise Corrupt(
                f"layer {layer} of an image is missing in {root}; remove the image, so that the image is pulled again"
            )
        out.append(_layer_path(root, layer))
        layer = parents[layer]
    return tuple(out)


def unpacked_digests(layer_list: bytes) -> frozenset[str]:
    """The digests by which skopeo finds the store's layers, compressed or not, from the output of `layers --json`."""
    layers = _decoded(_LAYERS, layer_list, "layer list") or ()
    return frozenset(
        digest for layer in layers for digest in (layer.digest, layer.compressed_digest) if digest
    )


def contents(image_list: bytes, layer_list: bytes, root: str) -> StoreContents:
    """What the store has, from the outputs of `images --json` and `layers --json`."""
    layers = {layer.id: layer for layer in _decoded(_LAYERS, layer_list, "layer list") or ()}
    found, needed = list[PresentImage](), set[str]()
    for image in images(image_list):
        chain, layer = list[str](), image.layer
        while layer in layers and layer not in chain:
            chain.append(layer)
            layer = layers[layer].parent
        needed.update(chain)
        own = tuple(_shown_layer(layers[each], root) for each in chain)
        names, from_cluster = tuple(sorted(image.names or ())), FROM_CLUSTER in image.data
        marks = (each.removeprefix(PULLED) for each in reversed(image.data) if each.startswith(PULLED))
        pulls = tuple((key, digest) for key, _, digest in (each.partition("@") for each in marks))
        found.append(
            PresentImage(image.id, names, image.digest, _ns(image.created), own, from_cluster, pulls)
        )
    # Those that are based on others come first, so that they can be removed in this order.
    leftovers = sorted((id for id in layers if id not in needed), key=lambda id: -_depth(layers, id))
    return StoreContents(tuple(found), tuple(_shown_layer(layers[id], root) for id in leftovers))


def _shown_layer(layer: StoredLayer, root: str) -> ImageLayer:
    return ImageLayer(_layer_path(root, layer.id), max(layer.bytes, 0))


def _layer_path(root: str, layer_id: str) -> str:
    return f"{root}/overlay/{layer_id}/diff"


def layer_id(layer: ImageLayer) -> str:
    """The store's id of a layer."""
    return layer.path.split("/")[-2]


def _depth(layers: Mapping[str, StoredLayer], id: str) -> int:
    depth = 0
    while id in layers and depth < len(layers):
        id, depth = layers[id].parent, depth + 1
    return depth


def _ns(time: str) -> int:
    """The time in nanoseconds; 0 if there is none. Go writes year 1 then."""
    try:
        return max(0, int(datetime.fromisoformat(time).timestamp() * 1_000_000) * 1_000)
    except ValueError:
        return 0


def configuration(text: bytes) -> tuple[str, str, ImageConfig]:
    """The operating system, the architecture and the settings in an OCI image configuration."""
    read = _decoded(_CONFIGURATION, text, "image configuration")
    config = read.config or _Config()
    health, shell = _healthcheck(config)
    return (
        read.os,
        read.architecture,
        ImageConfig(
            entrypoint=config.entrypoint or (),
            cmd=config.cmd or (),
            env=config.env or (),
            user=config.user or "",
            workdir=config.workdir or "",
            stop_signal=config.stop_signal or "",
            volumes=_keys(config.volumes),
            exposed_ports=_keys(config.ports),
            labels=config.labels or {},
            healthcheck=health,
            shell=shell,
        ),
    )


def _healthcheck(config: _Config) -> tuple[ImageHealthcheck | None, tuple[str, ...]]:
    """The image's health check, and the shell for it.

    An error here is kept as a `problem`: the image can still run, with another health check or none.
    """
    try:
        read = _HEALTH.decode(config.health)
        shell = () if read is None else _SHELL.decode(config.shell) or ()
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        return ImageHealthcheck(problem=f"or its shell cannot be read ({error})"), ()
    if read is None:
        return None, ()
    durations = (read.interval or 0, read.timeout or 0, read.start_period or 0, read.start_interval or 0)
    return ImageHealthcheck(read.test or (), *durations, read.retries or 0), shell


def _keys(mapping: dict[str, object] | None) -> tuple[str, ...]:
    return tuple(sorted(mapping or {}))


def _decoded(decoder: "Decoder[T]", text: bytes, what: str) -> T:
    try:
        return decoder.decode(text)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Corrupt(
            f"the image store's {what} cannot be read ({error}); remove the image and pull it again"
        ) from error
