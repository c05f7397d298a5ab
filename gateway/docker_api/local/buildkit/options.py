"""Reads what buildx asks for, and refuses what cannot be honoured. Pure.

An option that is not known here gets a warning. BuildKit ignores those too, so clients cannot rely on them.

* Without effect, with a warning: `--cache-from`, an inline cache, `SOURCE_DATE_EPOCH`, `BUILDKIT_*` arguments, options
  of the output such as `compression`, `--policy` and the built-in policy. `--no-cache-filter` acts like `--no-cache`.
* Refused before a step runs: a URL or an OCI layout as a context, other outputs, other or several platforms,
  attestations, `--annotation`, `--cache-to`, `--check`, `--call`, `--ssh`, `--allow`, `--ulimit`, a named network, and
  a policy beside the Dockerfile.

buildx refuses some of these itself, and advises another driver or image store, neither of which can be used here. It
does not send `--memory`, and without an output option it drops `--annotation`.
"""

import hashlib
import re
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.images import reference
from covey.parse.build_options import tag
from gateway.v1.buildkit_pb2 import Definition, Empty, Name, Operation, Order, Recipe

from ....builds.job import IMAGE, LOCAL, UNNAMED_LABEL, BuildOptions, SessionInputs
from ..build_query import check_names, check_network, read_size

_UPLOAD = "http://buildkit-session/"
_ELSEWHERE = "build on a machine that has BuildKit"
_REFUSED = {
    "requestid": ("--check and --call are", f"leave them out, or {_ELSEWHERE}"),
    "attest": ("attestations (--attest, --sbom, --provenance) are", "leave them out"),
    "multi-platform": ("images for several platforms are", "leave out BUILDKIT_MULTI_PLATFORM"),
    "ulimit": ("--ulimit is", "use `ulimit` in the RUN step"),
    "hostname": ("a host name for the steps is", "leave it out"),
    **dict.fromkeys(
        (
            "cgroup-parent",
            "memory",
            "memswap",
            "cpushares",
            "cpuperiod",
            "cpuquota",
            "cpusetcpus",
            "cpusetmems",
        ),
        ("--cgroup-parent and --resource are", "leave them out: a manager sets the limits of its builds"),
    ),
}
_KNOWN = {
    *"filename target no-cache platform force-network-mode add-hosts shm-size image-resolve-mode".split(),
    *"build-arg label context local-sessionid dockerfilekey frontend.caps input-metadata sharedkey vcs".split(),
    *"cache-from cache-imports".split(),
}
_KNOWN_OF_OUTPUTS = ("name", "push", "unpack", "load", "prefer-image-digest")
_OF_BUILDKIT = re.compile("BUILDKIT_(?!INLINE_CACHE).*|SOURCE_DATE_EPOCH")


def read_recipe(order: Order, recipe: Recipe) -> BuildOptions:
    """Return the options of a build. Raises `InvalidArgument`."""
    given = dict(recipe.options)
    _check_honoured(order, recipe)
    outputs, names = _outputs(order), image_names(order)
    labels = _of_kind(given, "label") | ({UNNAMED_LABEL: "true"} if outputs and not names else {})
    flags: dict[str, bool | str | tuple[str, ...]] = {
        "target": given.get("target", ""),
        "no_cache": "no-cache" in given,
        "label": tuple(f"{key}={value}" for key, value in sorted(labels.items())),
        "network": check_network(given.get("force-network-mode", "")),
        "add_host": tuple(
            each.replace("=", ":", 1) for each in given.get("add-hosts", "").split(",") if each
        ),
        "shm_size": str(read_size(given, "shm-size") or ""),
    }
    session = SessionInputs(
        upload=given.get("context", ""),
        has_dockerfile="dockerfilekey" in given or "context" not in given,
        keeps_image=bool(outputs),
        has_policy=bool(order.policy_session) and "context" not in given,
    )
    for name, source in _of_kind(given, "context").items():
        if source.startswith("input:"):
            built = _built_image(name, recipe.inputs.get(source.removeprefix("input:"), Definition()))
            session, source = replace(session, built_ids=(*session.built_ids, built)), IMAGE + built
        elif source.startswith(IMAGE):
            reference.parse(source.removeprefix(IMAGE))
        elif not source.startswith(LOCAL):  # it is not shown: a URL may have a token
            raise _unsupported(f"a URL or an OCI layout as the context {name} is", "use a folder or an image")
        session = replace(session, contexts={**session.contexts, name: source})
    pull = given.get("image-resolve-mode") == "pull"
    return BuildOptions(
        names, given.get("filename", ""), pull, flags, _of_kind(given, "build-arg"), {}, session
    )


def image_names(order: Order) -> tuple[str, ...]:
    """Return the names that the image is to get. Raises `InvalidArgument`."""
    written = (name for each in _outputs(order) for name in each.options.get("name", "").split(","))
    return tuple(dict.fromkeys(tag(each) for each in written if each))


def recipe_warnings(order: Order, recipe: Recipe) -> Iterator[str]:
    """Yield what has no effect, or another one than with BuildKit."""
    given = dict(recipe.options)
    if order.cache.imports or given.keys() & {"cache-from", "cache-imports"}:
        yield "--cache-from has no effect; only the cache of this manager is used"
    if order.cache.exports:
        yield "--cache-to and BUILDKIT_INLINE_CACHE have no effect; the cache stays on this manager"
    if (
        order.policy_session and "context" in given
    ):  # buildx asks with every archive, as it does not look into it
        yield "if the archive has a policy for the sources of the build, it is not applied"
    if given.get("no-cache"):
        yield "--no-cache-filter applies to all stages, like --no-cache"
    for name in sorted(filter(_OF_BUILDKIT.fullmatch, _of_kind(given, "build-arg"))):
        yield f"{name} is only an ordinary build argument, because buildah builds"
    unknown = {key for key in given if key.partition(":")[0] not in (*_KNOWN, *_REFUSED)}
    unknown |= {key for each in _outputs(order) for key in each.options if key not in _KNOWN_OF_OUTPUTS}
    for key in sorted(unknown):
        yield f"the option {key} has no effect, because buildah builds"


def image_definition(image_id: str) -> Definition:
    """Describe a result. A client hands this back if another of its targets is built on it."""
    source = Operation(source=Name(name=IMAGE + image_id)).SerializeToString()
    digest = f"sha256:{hashlib.sha256(source).hexdigest()}"
    last = Operation(inputs=[Name(name=digest)]).SerializeToString()
    return Definition(operations=[source, last], metadata={digest: Empty()})  # clients need some metadata


def _built_image(name: str, definition: Definition) -> str:
    sources = "".join(Operation.FromString(each).source.name for each in definition.operations)
    if not (match := re.fullmatch(f"{IMAGE}([0-9a-f]{{64}})", sources)):
        raise _unsupported(f"the kind of the context {name} is", "use a folder, an image or another target")
    return match[1]


def _check_honoured(order: Order, recipe: Recipe) -> None:
    if recipe.frontend != "dockerfile.v0":
        raise only_dockerfiles()
    for key, value in recipe.options.items():
        if "\0" in key + value:
            raise InvalidArgument(
                f"the build option {key.partition('=')[0]!r} has a NUL character; remove it"
            )
        if (kind := key.partition(":")[0]) in _REFUSED and "disabled=true" not in value.split(","):
            raise _unsupported(*_REFUSED[kind])
    if "context" in recipe.inputs or not recipe.options.get("context", _UPLOAD).startswith(_UPLOAD):
        raise _unsupported("a URL as the context is", "send a folder, or use `covey build URL`")
    if "," in recipe.options.get("platform", ""):
        raise _unsupported("images for several platforms are", "leave out --platform")
    for each in _outputs(order):
        if each.type != "moby":
            remedy = "build an image, and take its files with `docker create` and `docker cp`"
            raise _unsupported(f"--output type={each.type} is", remedy)
        if any(key.startswith("annotation") for key in each.options):
            raise _unsupported("--annotation is", "use --label")
    if allowed := sorted({*order.entitlements} - {"network.host"}):
        raise _unsupported(f"--allow {allowed[0]} is", f"leave it out, or {_ELSEWHERE}")
    if order.policy.rules:
        raise _unsupported("policies for the sources of a build are", _ELSEWHERE)


def only_dockerfiles() -> InvalidArgument:
    """Return the error for a client that has another frontend, or sends the graph of a build."""
    return _unsupported(
        "a build without a local Dockerfile is", f"use `docker build` with a file, or {_ELSEWHERE}"
    )


def _unsupported(what: str, remedy: str) -> InvalidArgument:
    return InvalidArgument(f"{what} not supported by Covey; {remedy}")


def _outputs(order: Order) -> Sequence[Order.Output]:
    if order.outputs or not order.output_type:
        return order.outputs
    return [Order.Output(type=order.output_type, options=order.output_options)]


def _of_kind(options: Mapping[str, str], kind: str) -> dict[str, str]:
    found = {
        key.removeprefix(f"{kind}:"): each for key, each in options.items() if key.startswith(f"{kind}:")
    }
    return check_names(found, kind)
