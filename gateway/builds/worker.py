"""The process that builds, as `covey build` does, and loads the image into the cluster."""

# shell: the process's entry point

import asyncio
import os
import re
import socket
import sys
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import IO, cast

import msgspec

import covey.wire  # noqa: F401  before grpc is imported by anything
from covey.builds.buildah import BaseRequest, Buildah
from covey.builds.builder import Builder
from covey.builds.builder_process import Build, build_failed, run_builder, tell
from covey.builds.cluster_transfers import cluster_base, send_built
from covey.builds.contexts import IncompleteContext
from covey.client.connection import open_socket
from covey.client.host import Host
from covey.client.node_calls import call_agent
from covey.default_seccomp import default_profile
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.io.architecture import architecture
from covey.model.images.reference import parse
from covey.model.specs import RegistryAuth
from covey.v1 import specs_pb2
from covey.v1.images_pb2 import Image, ListImages, PullImage
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import to_message

from .cgroup import BuildCgroup
from .client_inputs import ClientInputs
from .context import unpack_context
from .folders import BuildFolders
from .job import EXPORT_LINE, BuildJob, BuildOutcome, read_job, report

_OF_THE_BUILDER = re.compile(
    r"_?(LD|BUILDAH|CONTAINERS|LIBCONTAINER|XDG|LISTEN)_.*|GO(DEBUG|GC|MAXPROCS|MEMLIMIT|TRACEBACK)|GLIBC_TUNABLES"
    r"|GCONV_PATH|STORAGE_(DRIVER|OPTS)|SSL_CERT_(FILE|DIR)|REGISTRY_AUTH_FILE|REGISTRIES_CONFIG_PATH|DOCKER_CONFIG"
    r"|NOTIFY_SOCKET"
)
_POLICY_WARNING = (
    "Warning: the policy for the sources of this build is not applied, as Covey supports none; if it is only buildx's "
    "built-in one, BUILDX_DEFAULT_POLICY=0 turns it off"
)

Logins = Callable[[str], RegistryAuth | None]


def hidden_arguments(arguments: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the arguments that buildah gets as variables, because everybody can read a command line.

    These are all but those that would change how buildah itself works.
    """
    return {k: v for k, v in arguments.items() if k not in environment and not _OF_THE_BUILDER.fullmatch(k)}


def _build(job: BuildJob) -> str:
    options, work = job.options, BuildFolders(job.config.state).work
    build, builder = _without_files(job, work), Builder("buildah", os.environ)
    host = Host(job.config.daemon_socket, user=job.user, caller=job.caller)

    def run(build: Build, login: Logins) -> str:
        def base(buildah: Buildah, wanted: BaseRequest) -> str:
            return _base(job, host, login, buildah, wanted)

        what = options.names[0] if options.names else "the image"
        return builder.build(build, what, None, quiet=False, bases=base)

    if options.session is None:
        dockerfile = unpack_context(sys.stdin.buffer, work / "context", options.dockerfile)
        os.ftruncate(sys.stdin.fileno(), 0)  # the archive's room is free again
        build = replace(build, context=str(work / "context"), dockerfile=str(dockerfile))
        return send_built(host, builder, run(build, options.logins.get), options.names).id
    with socket.socket(fileno=os.dup(sys.stdin.fileno())) as gateway, gateway.makefile("rwb") as connection:
        inputs = ClientInputs(cast(IO[bytes], connection), options, work / "inputs")
        named = inputs.complete(build, whole=False)
        if options.session.has_policy:
            tell(_POLICY_WARNING)
        try:
            built_id = run(named, inputs.login)
        except IncompleteContext:
            built_id = run(inputs.complete(build, whole=True), inputs.login)
    if not options.session.keeps_image:
        return built_id.removeprefix("sha256:")
    tell(EXPORT_LINE)
    return send_built(host, builder, built_id, options.names).id


def _without_files(job: BuildJob, work: Path) -> Build:
    options = job.options
    hidden = hidden_arguments(options.arguments, os.environ)
    flags: dict[str, bool | str | tuple[str, ...]] = {
        **options.flags,
        "build_arg": tuple(k if k in hidden else f"{k}={v}" for k, v in options.arguments.items()),
        "cgroup_manager": "cgroupfs",  # systemd would put steps into a scope outside the limits
        "cgroup_parent": BuildCgroup(job.config).of_steps,
        "pull_never": True,  # the agent pulls
        "tag": (),  # only the cluster has names
    }
    if job.strict_confinement:
        profile = work / "seccomp.json"
        profile.write_bytes(msgspec.json.encode(default_profile(strict=True)))
        flags["security_opt"] = f"seccomp={profile}"
    return Build("", options.names, pull=options.pull, flags=flags, variables=hidden, for_docker_client=True)


def _base(job: BuildJob, host: Host, login: Logins, buildah: Buildah, wanted: BaseRequest) -> str:
    """Give buildah the cluster's image, or else the node's."""
    is_built = job.options.session is not None and wanted.name in job.options.session.built_ids
    if is_built and buildah.has(wanted.name):
        return wanted.name
    if found := cluster_base(host, buildah, wanted):
        return found
    if is_built:
        raise FailedPrecondition("the cache was removed after the base of this image was built; build again")
    if wanted.platform.split("/")[1:2] not in ([], [architecture()]):
        raise InvalidArgument(
            f"this node cannot pull {wanted.name} for {wanted.platform}; leave out --platform, or use `covey build`"
        )
    image_id = asyncio.run(_node_image(job, host, login, wanted)).id
    if not buildah.has(image_id):
        store = (
            f"overlay@{job.config.state / 'images'}+{job.config.run / 'images'}:overlay.skip_mount_home=true"
        )
        places = (f"containers-storage:[{store}]@{image_id}", f"containers-storage:localhost/base:{image_id}")
        # The signature policy was applied when the agent pulled it.
        argv = [
            "skopeo",
            "--insecure-policy",
            f"--tmpdir={os.environ['TMPDIR']}",
            "copy",
            "--remove-signatures",
        ]
        if code := run_builder([*argv, *places], os.environ, quiet=True):
            raise build_failed(f"an image from {wanted.name}", "skopeo", code)
    return image_id


async def _node_image(job: BuildJob, host: Host, login: Logins, wanted: BaseRequest) -> Image:
    """Return an image of this node. Its agent pulls it if need be, with the node's settings for registries."""

    async def ask(request: NodeCallRequest) -> list[Image]:
        request.caller = job.client
        async with open_socket(host, "agent") as channel, call_agent(channel, request) as call:
            return [each async for response in call.responses for each in response.images.images]

    reference = parse(wanted.name)
    for image in () if wanted.pull else await ask(NodeCallRequest(list_images=ListImages())):
        if reference.pull_name in (*image.tags, *image.digests):
            return image
    tell(f"Pulling {reference.familiar}")
    pull = PullImage(reference=str(reference))
    if auth := login(reference.registry):
        pull.auth.CopyFrom(to_message(auth, specs_pb2.RegistryAuth))
    return (await ask(NodeCallRequest(pull_image=pull)))[0]


def main() -> int:
    """Do the job, and report its outcome."""
    try:
        return report(BuildOutcome(_build(read_job())))
    except CoveyError as error:
        return report(BuildOutcome(error=str(error).encode(errors="replace").decode()))


if __name__ == "__main__":
    sys.exit(main())
