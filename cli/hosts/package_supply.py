"""Where a host's package comes from: from `--package`, or from a build of this command's own version.

A package runs as root wherever it is installed, so only those that managers have built go to other hosts. Published
packages would need a licence, a signing key and a server, and cover no unreleased commit. To fetch the source by git,
hosts would need the user's credentials. `pip install` would lose apt's dependencies, and the switch between versions in
one step.
"""

import hashlib
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path

from click import echo

import covey
from cli.app import as_usage_error, print_warnings
from cli.source_archive import archive_time, source_archive
from covey.client.host import Host
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.cleanup import temporary_directory
from covey.version import VERSION

from .host_build import CannotBuildHere, build_package
from .package_file import PackageFile, PackageVersion, common_version, read_package, version_for
from .remote_host import RemoteHost


class PackageSupply:
    """The packages of one command, which all have the `version` of Covey.

    A package runs as root wherever it is installed. So only those that managers have built go to other hosts, and only
    in their cluster. This machine keeps them for later commands.
    """

    def __init__(self, given: Sequence[PackageFile], folder: Path) -> None:
        self.version = as_usage_error(lambda: common_version(given)) if given else VERSION
        self._given, self._folder = given, folder
        self._built = dict[RemoteHost, PackageFile]()
        self._unable = set[RemoteHost]()
        self._cache: Path | None = None

    @property
    def builds(self) -> bool:
        """Whether hosts build the packages."""
        return not self._given

    def use_cluster(self, host: Host, cluster_id: str) -> None:
        """Name the cluster whose kept packages may be used. Any host can claim an id, so its address counts too."""
        name = hashlib.sha256(f"{host.remote or host.daemon_socket} {cluster_id}".encode()).hexdigest()[:32]
        home = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
        self._cache = Path(home, "covey", "packages", name)

    async def check(self, remote: RemoteHost) -> None:
        """Raise `FailedPrecondition` if it is known without a build that a host cannot get this version."""
        remote.require_apt_and_systemd()
        if self.builds and await remote.has_newer(wanted := self._wanted(remote)):
            raise FailedPrecondition(
                f"{remote.login} has Covey {remote.package_version}, which is newer than this command "
                f"({wanted.version}), and hosts are never downgraded; upgrade the command first"
            )

    async def package_for(self, remote: RemoteHost, managers: Sequence[RemoteHost]) -> PackageVersion:
        """Return a `PackageFile` that fits a host, or only the version if the host has it.

        The first of the `managers` that can do so builds it, and else the host itself.
        """
        if not self.builds:
            return await remote.choose(self._given)
        await self.check(remote)
        if remote.has(wanted := self._wanted(remote)):
            return wanted
        builders = [each for each in managers if _kind(each) == _kind(remote) and each not in self._unable]
        package = next((self._built[each] for each in builders if each in self._built), None)
        package = package or self._kept(remote)
        for builder in () if package else builders:
            try:
                package = await self._build(builder)
                self.keep(builder)
                break
            except CannotBuildHere as error:
                if builder == builders[-1] and remote in managers:
                    raise
                self._unable.add(builder)
                print_warnings([f"another host has to build, because {error}"])
        return await remote.choose([package or await self._build(remote)])

    def keep(self, manager: RemoteHost) -> None:
        """Keep what a manager of the cluster has built, in place of earlier packages of that kind."""
        if self._cache is None or (package := self._built.get(manager)) is None:
            return
        try:
            self._cache.mkdir(mode=0o700, parents=True, exist_ok=True)
            for old in self._cache.glob(f"{_kind(manager)}_*"):
                old.unlink(missing_ok=True)
            shutil.copyfile(package.path, self._cache / f"{_kind(manager)}_{package.digest}.deb")
        except OSError as error:
            print_warnings([f"cannot keep the package, so the next command builds it again: {error}"])

    def _kept(self, remote: RemoteHost) -> PackageFile | None:
        with suppress(OSError, InvalidArgument):  # a damaged one is built again
            for path in self._cache.glob(f"{_kind(remote)}_*") if self._cache else ():
                package = read_package(str(path))
                if path.stem.endswith(package.digest) and package.version == self._wanted(remote).version:
                    return package
        return None

    async def _build(self, builder: RemoteHost) -> PackageFile:
        echo(
            f"Building Covey {self.version} on {builder.hostname} ({builder.system}); this takes a few minutes"
        )
        file = self._folder / f"covey-{len(self._built)}.deb"
        await build_package(builder, self._source, archive_time(self._source), file)
        package, wanted = read_package(str(file)), self._wanted(builder)
        if package.version != wanted.version:
            raise FailedPrecondition(
                f"{builder.login} has built {package.version}, not {wanted.version}; install this command again, or "
                "give --package FILE"
            )
        self._built[builder] = package
        return package

    def _wanted(self, remote: RemoteHost) -> PackageVersion:
        return version_for(self.version, archive_time(self._source), remote.system_id)

    @cached_property
    def _source(self) -> bytes:
        try:
            return source_archive(Path(covey.__file__).parents[1])
        except OSError as error:
            raise FailedPrecondition(
                f"this command cannot read its own source ({error}); install it again, or give --package FILE"
            ) from error


def _kind(remote: RemoteHost) -> str:
    """Return what hosts have in common that take the same package. It is safe in the name of a file."""
    return "".join(
        each for each in f"{remote.system_id}-{remote.architecture}" if each.isalnum() or each in ".-"
    )


@contextmanager
def package_supply(given: Sequence[PackageFile]) -> Iterator[PackageSupply]:
    """Yield the packages for a command. Those that were built and not kept are removed afterwards."""
    with temporary_directory(prefix="covey-packages-") as folder:
        yield PackageSupply(given, folder)
