"""What collectors are told about the container of a line: its names, its `tag`, and chosen labels and variables."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.gotemplate import Fields, parse
from covey.model.specs import LogConfig
from covey.patterns import searcher

_DEFAULT_TAG = "{{.ID}}"


class LogOrigin(Struct, frozen=True, kw_only=True):
    """A container, with the driver that counts for it. `tag` and `attributes` are set by `described`."""

    log: LogConfig = LogConfig()
    container_id: str = ""
    container_name: str = ""
    image_id: str = ""
    image_name: str = ""
    command: tuple[str, ...] = ()
    host: str = ""
    tag: str = ""
    attributes: dict[str, str] = {}


def described(origin: LogOrigin, labels: Mapping[str, str], env: Sequence[str]) -> LogOrigin:
    """Add what the options `tag`, `labels` and `env` make of a container. Raises `InvalidArgument` for the tag."""
    options = origin.log.options
    variables = {name: value for name, _, value in (each.partition("=") for each in env)}
    origin = replace(
        origin, attributes={**_chosen(labels, options, "labels"), **_chosen(variables, options, "env")}
    )
    try:
        tag = parse(options.get("tag") or _DEFAULT_TAG).render(_fields(origin, labels, env))
    except InvalidArgument as error:
        raise InvalidArgument(f"log-opt tag: {error}") from None
    return replace(origin, tag=tag[: limits.log_tag_chars_max] or origin.container_id[:12])


def check_tag(text: str) -> None:
    """Check what can be known of a tag without a container: its syntax, and the names of fields."""
    parse(text).check_fields(_fields(LogOrigin(), {}, ()))


def _chosen(values: Mapping[str, str], options: Mapping[str, str], option: str) -> dict[str, str]:
    names = set(options.get(option, "").split(","))
    if pattern := options.get(f"{option}-regex"):
        with suppress(InvalidArgument):  # it chooses nothing, and `log_doubts` tells people so
            names.update(filter(searcher(pattern), values))
    return {name: value for name, value in values.items() if name and name in names}


def _fields(origin: LogOrigin, labels: Mapping[str, str], env: Sequence[str]) -> Fields:
    image_id = f"sha256:{origin.image_id}"
    return Fields(
        ID=origin.container_id[:12],
        FullID=origin.container_id,
        Name=origin.container_name,
        ImageID=origin.image_id[:12],
        ImageFullID=image_id,
        ImageName=origin.image_name,
        DaemonName="covey",
        Hostname=origin.host,
        Command=" ".join(origin.command),
        ContainerID=origin.container_id,
        ContainerName=f"/{origin.container_name}",
        ContainerImageID=image_id,
        ContainerImageName=origin.image_name,
        ContainerLabels=labels,
        ContainerEnv=env,
        ExtraAttributes=lambda _: origin.attributes,
    )
