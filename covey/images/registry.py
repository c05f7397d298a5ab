"""Asks registries through skopeo: it handles the registry protocol, token servers, mirrors and proxies.

Shared by managers (which digest does a tag stand for now, and where does it run?) and agents (which copy images with it).
Credentials go through a memory file that only the child process inherits: they are on no disk and in no
argv.
"""

import asyncio
import base64
import hashlib
import ipaddress
import logging
import os
import re
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import NamedTuple, TypeVar
from urllib.parse import urlsplit

import msgspec

from covey import limits
from covey.errors import (
    CoveyError,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)
from covey.io.cleanup import temporary_directory
from covey.io.process import ProcessResult, ProcessTimeout, require_program, run
from covey.io.syscalls import memfd_create
from covey.model.images import platforms
from covey.model.images.reference import Reference
from covey.model.images.registries import DEFAULTS, RegistrySettings
from covey.model.specs import OAUTH_USER, Platform, RegistryAuth

T = TypeVar("T")
log = logging.getLogger(__name__)


def skopeo() -> str:
    """Return the path of skopeo. Raises `Unavailable` with the package to install if it is missing."""
    return require_program("skopeo", "skopeo")


def is_insecure(registry: str, insecure: Collection[str]) -> bool:
    """Return whether plain HTTP and unknown certificates are allowed for `registry`, a host with an optional port.

    `insecure` holds hosts, host:port pairs and CIDR blocks. Loopback addresses are always allowed, as in Docker.
    """
    host = registry.rpartition(":")[0] if registry.rpartition(":")[2].isdigit() else registry
    if registry in insecure or host in insecure or host == "localhost":
        return True
    try:
        address = ipaddress.ip_address(host.strip("[]"))
    except ValueError:
        return False
    return address.is_loopback or any(address in block for block in _blocks(insecure))


def proxy_for(url: str) -> str | None:
    """Return the proxy that the environment names for an address. It may contain a password."""
    from urllib.request import getproxies, proxy_bypass  # 1.7 MB; agents need it only to explain an error

    parts = urlsplit(url)
    proxy = getproxies().get(parts.scheme)
    if not proxy or proxy_bypass(parts.netloc):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


def _blocks(texts: Collection[str]) -> Iterator[ipaddress.IPv4Network | ipaddress.IPv6Network]:
    for text in texts:
        if "/" in text:
            try:
                yield ipaddress.ip_network(text, strict=False)
            except ValueError:
                raise InvalidArgument(
                    f"insecure registry {text!r} is not a HOST, HOST:PORT or CIDR block"
                ) from None


@contextmanager
def authfile(registry: str, auth: RegistryAuth | None) -> Iterator[tuple[list[str], tuple[int, ...]]]:
    """Yield the option that passes `auth` to skopeo, and the file descriptors it must inherit. Both may be empty."""
    if auth is None or not (auth.username or auth.password):
        yield [], ()
        return
    token = auth.password if auth.username == OAUTH_USER else ""
    user = f"{auth.username}:{'' if token else auth.password}"
    login = {"auth": base64.b64encode(user.encode()).decode()}
    if token:
        login["identitytoken"] = token
    fd = memfd_create("auth")
    try:
        os.write(fd, msgspec.json.encode({"auths": {registry: login}}))
        yield [f"--authfile=/proc/self/fd/{fd}"], (fd,)
    finally:
        os.close(fd)


@contextmanager
def skopeo_options(
    registry: str, settings: RegistrySettings, auth: RegistryAuth | None, prefix: str = ""
) -> Iterator[tuple[list[str], tuple[int, ...]]]:
    """Yield skopeo's options for a registry, and the file descriptors that it must inherit.

    `prefix` is `src-` if it copies from there. A registry with a CA file must have a certificate, wherever it is. Raises
    `Unavailable` if that file cannot be read.
    """
    file = settings.ca_file(registry)
    verify = "false" if not file and is_insecure(registry, settings.insecure) else "true"
    with ExitStack() as stack:
        credentials, fds = stack.enter_context(authfile(registry, auth))
        options = [f"--{prefix}tls-verify={verify}"]
        options += [each.replace("--", f"--{prefix}", 1) for each in credentials]
        if file:
            options.append(
                f"--{prefix}cert-dir={stack.enter_context(_certificate_directory(registry, file))}"
            )
        yield options, fds


@contextmanager
def _certificate_directory(registry: str, file: str) -> Iterator[str]:
    """Make the directory in which skopeo looks for a CA file."""
    try:
        with open(file, "rb") as opened:
            if b"-----BEGIN CERTIFICATE-----" not in opened.read(limits.ca_file_bytes_max):
                raise Unavailable(f"registry {registry}: its CA file {file} has no certificate in PEM form")
    except OSError as error:
        raise Unavailable(
            f"registry {registry}: its CA file {file} cannot be read ({error.strerror}); see registry-ca in coveyd.toml"
        ) from error
    with temporary_directory(prefix="covey-ca-") as directory:
        os.symlink(file, f"{directory}/ca.crt")
        yield str(directory)


class ResolvedImage(NamedTuple):
    """The digest (`sha256:...`) that a reference has now, and the platforms of the image, if they are known.

    `media_type` and `size_bytes` are those of the manifest, or of the list of manifests. A list has the platforms
    of its images in `listed`, by their digests.
    """

    digest: str
    platforms: tuple[Platform, ...] = ()
    media_type: str = ""
    size_bytes: int = 0
    listed: tuple[tuple[str, tuple[Platform, ...]], ...] = ()


PlatformsByDigest = dict[str, tuple[Platform, ...]]
"""The platforms of single images. A digest stands for the same image for ever, so they never change."""


async def resolve(
    reference: Reference,
    *,
    registries: RegistrySettings = DEFAULTS,
    auth: RegistryAuth | None = None,
    timeout_s: float = limits.image_query_timeout_s,
    known: PlatformsByDigest | None = None,
) -> ResolvedImage:
    """Find the manifest, or list of manifests, to which `reference` points now. Mirrors are asked first.

    With `known`, the registry is asked for the platforms of a single image only once.

    Raises the errors of `skopeo_error`: `NotFound`, `PermissionDenied`, `InvalidArgument` or `Unavailable`.
    """
    ask = partial(_resolve_at, registries=registries, known={} if known is None else known)
    return await _mirrors_first(ask, reference, registries, auth, timeout_s)


async def read_config(
    reference: Reference,
    platform: Platform | None,
    *,
    registries: RegistrySettings,
    auth: RegistryAuth | None,
    timeout_s: float,
) -> bytes:
    """Return the configuration of an image, for a platform or that of this host. Raises what `resolve` raises."""
    chosen = [f"--override-os={platform.os}", f"--override-arch={platform.architecture}"] if platform else []

    async def ask(place: Reference, login: RegistryAuth | None, most_s: float) -> bytes:
        with skopeo_options(place.registry, registries, login) as (options, fds):
            argv = [
                skopeo(),
                *chosen,
                "inspect",
                "--raw",
                "--config",
                *options,
                f"docker://{place.pull_name}",
            ]
            try:
                done = await run(argv, timeout_s=most_s, pass_fds=fds, expendable=True)
            except ProcessTimeout as error:
                raise timeout_error(place, error, most_s) from error
        if done.code != 0:
            raise skopeo_error(place, done)
        return done.stdout

    return await _mirrors_first(ask, reference, registries, auth, timeout_s)


async def _mirrors_first(
    ask: Callable[[Reference, RegistryAuth | None, float], Awaitable[T]],
    reference: Reference,
    registries: RegistrySettings,
    auth: RegistryAuth | None,
    timeout_s: float,
) -> T:
    """Ask the mirrors of a registry, without its login, and then the registry. They share the time."""
    mirrors = registries.mirrors_of(reference)
    most_s = timeout_s / (len(mirrors) + 1)
    for mirror in mirrors:
        try:
            return await ask(mirror, None, most_s)
        except (CoveyError, OSError) as error:
            log.info("the mirror %s of %s failed: %s", mirror.registry, reference.registry, error)
    return await ask(reference, auth, most_s)


async def _resolve_at(
    reference: Reference,
    auth: RegistryAuth | None,
    timeout_s: float,
    registries: RegistrySettings,
    known: PlatformsByDigest,
) -> ResolvedImage:
    begun_s = time.monotonic()
    with skopeo_options(reference.registry, registries, auth) as (options, fds):

        async def inspect(name: str, *more: str, most_s: float = timeout_s) -> ProcessResult:
            # Only its debug messages say that skopeo waits because of a rate limit.
            argv = [skopeo(), "--debug", "inspect", "--raw", *options, *more]
            return await run([*argv, f"docker://{name}"], timeout_s=most_s, pass_fds=fds, expendable=True)

        try:
            done = await inspect(reference.pull_name)
        except ProcessTimeout as error:
            raise timeout_error(reference, error, timeout_s) from error
        if done.code != 0:
            raise skopeo_error(reference, done)
        digest = "sha256:" + hashlib.sha256(done.stdout).hexdigest()
        if reference.digest and digest != reference.digest:
            raise Unavailable(
                f"image {reference}: the registry sent a different manifest, {digest}; try again"
            )
        found = platforms.of_manifest(done.stdout)
        if found is None:  # a single image has it in its configuration
            found = known.get(digest)
        if found is None:
            left_s = max(timeout_s - (time.monotonic() - begun_s), 1.0)
            found = ()
            with suppress(Unavailable):  # the digest is useful without it
                config = await inspect(f"{reference.name}@{digest}", "--config", most_s=left_s)
                if config.code == 0:
                    found = known[digest] = platforms.of_config(config.stdout)
    listed = tuple(platforms.listed_images(done.stdout).items())
    return ResolvedImage(digest, found, platforms.media_type(done.stdout), len(done.stdout), listed)


async def check_login(
    registry: str,
    auth: RegistryAuth,
    *,
    registries: RegistrySettings = DEFAULTS,
    timeout_s: float = limits.image_query_timeout_s,
) -> None:
    """Ask a registry (`HOST` or `HOST:PORT`) whether it accepts a login. Raises `Unauthenticated` or `Unavailable`.

    skopeo checks a login that it finds in its file, and asks for another one on stdin if that is wrong. As there is no
    stdin, it then fails. Its debug messages say how the registry answered the first request, which has no login, but not
    how the login was answered. To learn that, an image is asked for.
    """
    try:
        async with asyncio.timeout(timeout_s):
            with skopeo_options(registry, registries, auth) as (options, fds):

                async def ask(command: Sequence[str], about: str) -> ProcessResult:
                    return await run(
                        [skopeo(), *command, *options, about],
                        timeout_s=timeout_s,
                        pass_fds=fds,
                        expendable=True,
                    )

                done = await ask(("--debug", "login"), registry)
                if done.code == 0:
                    return
                _check_ping(registry, done.stderr.decode(errors="replace").lower())
                image = f"{registry}/covey/login"
                done = await ask(("inspect", "--raw"), f"docker://{image}")
    except (TimeoutError, ProcessTimeout) as error:
        raise Unavailable(
            f"registry {registry} did not answer within {timeout_s:g} s; check its address and the network"
        ) from error
    said = _complaints(done, image).replace(registry.lower(), "")
    if cause := _find_cause(
        registry, said, (_RATE_LIMIT, _SERVER_ERROR, _NO_TOKEN_SERVER, _SILENT, _CERTIFICATE)
    ):
        raise Unavailable(f"registry {registry}: {cause.remedy} ({_message(done.stderr_tail)})")
    raise _wrong_login(registry)


def _check_ping(registry: str, said: str) -> None:
    """Raise why a login has failed, unless the registry has answered its first request as registries do."""
    pings = "\n".join(line for line in said.splitlines() if "ping " in line and "/v2/ " in line)
    answered = re.search(r"/v2/ (status \d+)", pings)
    if answered and answered[1] in ("status 200", "status 401"):
        return
    # After an answer by HTTP, it does not matter why there was none by HTTPS.
    causes = (_RATE_LIMIT, _SERVER_ERROR) if answered else (_CERTIFICATE,)
    if cause := _find_cause(registry, pings.replace(registry.lower(), "host"), causes):
        raise Unavailable(f"registry {registry}: {cause.remedy}")
    if not answered:
        raise Unavailable(f"registry {registry}: {_SILENT.remedy}")
    if answered[1] == "status 403":
        raise _wrong_login(registry)
    raise Unavailable(
        f"registry {registry}: this is not a registry ({answered[1]} at /v2/); check the address"
    )


def _wrong_login(registry: str) -> Unauthenticated:
    return Unauthenticated(f"registry {registry}: unauthorized: incorrect username or password")


class _Cause(NamedTuple):
    """What skopeo and registries say in one kind of trouble, and what we call it."""

    pattern: str
    kind: type[CoveyError]
    remedy: str


_MISLEADING = re.compile('^Error parsing image name "[^"]*": ')  # whatever is wrong, skopeo 1.9 begins so

# How skopeo quotes an HTTP status. Which words it uses depends on the registry's answer.
_STATUS = r"(?:status|statuscode:|status:|from registry|http) "

_RATE_LIMIT = _Cause(
    rf"toomanyrequests|too many requests|{_STATUS}429",
    Unavailable,
    "the registry rate limit was reached; log in with `covey login`, or wait",
)
_SILENT = _Cause(
    "no such host|server misbehaving|connection refused|connection reset|timeout|deadline exceeded|unreachable"
    "|no route to host",
    Unavailable,
    "the registry does not answer; check its address and the network",
)
_DISK_FULL = _Cause(
    "no space left on device|disk quota exceeded",
    Unavailable,
    "the disk for images is full; free some space: covey system df shows what uses it",
)
_SERVER_ERROR = _Cause(
    rf"{_STATUS}5\d\d", Unavailable, "the registry reported an internal error; try again later"
)
_CERTIFICATE = _Cause(
    "server gave http response to https client|x509:|tls:|certificate",
    Unavailable,
    "cannot verify the certificate of the registry; give coveyd its CA with --registry-ca, or --insecure-registry",
)
_NO_TOKEN_SERVER = _Cause(
    rf"bearer token.*{_STATUS}404",
    Unavailable,
    "its authentication server was not found; tell its operator",
)
# The first match counts, because an error often quotes another one.
_CAUSES = (
    _DISK_FULL,
    _RATE_LIMIT,
    _Cause(
        r"unsupported docker v2s2 media type: \S*zstd",
        InvalidArgument,
        "build it with oci-mediatypes=true, or with gzip: skopeo before 1.21 reads no zstd layers in Docker's format",
    ),
    _Cause(
        "no image found in (?:manifest list|image index)",
        InvalidArgument,
        "there is no version for this node's architecture; build one, or add a constraint to the service",
    ),
    _Cause(
        r"manifest unknown|name unknown|not known to registry|not found:"
        rf"|(?:artifact|repository|project) \S+ not found|{_STATUS}404",
        NotFound,
        "the registry has no such image or tag; check the name",
    ),
    _Cause(
        rf"unauthorized|authentication required|denied|forbidden|{_STATUS}40[13]",
        PermissionDenied,
        "access denied: it is private or does not exist; use `covey login`, or send credentials: --with-registry-auth",
    ),
    _SERVER_ERROR,
    _CERTIFICATE,
    _SILENT,
)


# Go reports a proxy's answer to CONNECT by its bare phrase after the address. The first request to a registry has no
# login yet, so a refusal of that is not about one.
_OF_THE_PROXY = (
    ("proxyconnect", "cannot be reached; check HTTPS_PROXY and HTTP_PROXY of coveyd"),
    (
        "proxy authentication required|status 407",
        "requires a login; give coveyd HTTPS_PROXY=http://USER:PASSWORD@HOST:PORT",
    ),
    (
        r'//\S+": forbidden|ping(?:ing container registry.* registry| http:\S+ status) 403',
        "refuses the connection; allow the registry there, or add it to NO_PROXY of coveyd",
    ),
    (
        r'//\S+": (?:bad gateway|service unavailable|gateway time-?out)',
        "cannot reach the registry; check its address, or add it to NO_PROXY of coveyd",
    ),
)


def _find_cause(registry: str, said: str, causes: Iterable[_Cause]) -> _Cause | None:
    """Return the cause of what skopeo has said, in lower case. It is the proxy's doing, or else one of `causes`."""
    proxy = proxy_for(f"https://{registry}") or proxy_for(f"http://{registry}")
    if proxy and not is_insecure(registry, ()):  # skopeo uses none for loopback addresses
        name = proxy.rpartition("://")[2].rpartition("@")[2].rstrip("/")
        causes = (
            *(_Cause(each, Unavailable, f"the proxy {name} {why}") for each, why in _OF_THE_PROXY),
            *causes,
        )
    return next((each for each in causes if re.search(each.pattern, said)), None)


def _complaints(done: ProcessResult, name: str) -> str:
    """Return what skopeo has said in lower case, but for debug messages and `name`, which may be certificate-denied."""
    lines = done.stderr.decode(errors="replace").lower().splitlines()
    return "\n".join(line for line in lines if "level=debug" not in line).replace(name.lower(), "")


def is_disk_full(done: ProcessResult) -> bool:
    """Return whether skopeo has failed because there was no space for an image."""
    return done.code != 0 and re.search(_DISK_FULL.pattern, done.stderr_tail.lower()) is not None


def policy_refusal(done: ProcessResult) -> str:
    """Return why the signature policy has refused an image; empty if it has not, or signatures could not be fetched."""
    why = _message(done.reason).partition("Source image rejected: ")[2] if done.code else ""
    passing = (_SILENT, _SERVER_ERROR, _RATE_LIMIT)
    return "" if any(re.search(each.pattern, why.lower()) for each in passing) else why.rstrip(".")


def policy_fault(done: ProcessResult) -> str:
    """Return why skopeo cannot read its signature policy, without the name of the file; empty if it can."""
    why = _message(done.reason).partition("Error loading trust policy: ")[2] if done.code else ""
    return re.sub('^invalid policy in "[^"]*": ', "", why)


def skopeo_error(reference: Reference, done: ProcessResult) -> CoveyError:
    """Turn a failure of skopeo into one of Covey's errors, with the name of the image, the cause and the remedy."""
    last = _message(done.reason)
    if cause := _find_cause(reference.registry, _complaints(done, reference.name), _CAUSES):
        return cause.kind(f"image {reference}: {cause.remedy} ({last})")
    return Unavailable(f"image {reference}: skopeo failed with code {done.code}: {last}")


def rate_limit_text(reference: Reference) -> str:
    """Say that the registry of an image limits requests, with the remedy."""
    return f"image {reference}: {_RATE_LIMIT.remedy}"


def without_debug(stderr: bytes) -> bytes:
    """Remove skopeo's debug messages, which may have signed URLs, and errors that it has overcome."""
    return b"\n".join(line for line in stderr.splitlines() if b"level=debug" not in line)


def timeout_error(reference: Reference, error: ProcessTimeout, limit_s: float) -> CoveyError:
    """Say why a registry has not sent in time what was asked for. skopeo waits out rate limits, for minutes."""
    limited = re.search(_RATE_LIMIT.pattern, error.stderr.decode(errors="replace").lower())
    cause = _RATE_LIMIT if limited else _SILENT
    return cause.kind(f"image {reference}: {cause.remedy} (it was given {limit_s:g} s)")


def _message(complaint: str) -> str:
    """Return the message in skopeo's last log line (`time=... level=fatal msg="..."`)."""
    line = complaint.rpartition("\n")[2]
    _, found, message = line.partition('msg="')
    said = message.removesuffix('"').replace('\\"', '"') if found else line
    return _MISLEADING.sub("", said)
