"""A GPG key that signs images in a registry, and a host's policy that demands its signature."""

import asyncio
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from agent.images.policy_watcher import PolicyWatcher
from agent.images.store.skopeo_images import SkopeoImages
from covey.images.registry import skopeo
from covey.model.images.registries import DEFAULTS, RegistrySettings
from devcluster.images.oci_layout import Image, text
from tests.support.waiting import TIMEOUT_S

ACCEPT = [{"type": "insecureAcceptAnything"}]


class Signer:
    """Its `folder` has `policy.json`, and `registries.d`, which says that signatures are in that folder, too."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.policy, self.key = folder, folder / "policy.json", folder / "key.gpg"
        (folder / "registries.d").mkdir()
        (folder / "registries.d/all.yaml").write_text(
            f"default-docker:\n  sigstore: file://{folder}/signatures\n"
        )
        self.signed_by = [{"type": "signedBy", "keyType": "GPGKeys", "keyPath": str(self.key)}]
        self.new_key("first")
        self.demand({})

    def new_key(self, name: str, kind: str = "ed25519") -> None:
        """Sign with another key from now on, and trust only that."""
        self._name = f"{name}@example.com"
        self.run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", self._name, kind, "sign")
        self.key.write_bytes(self.run("gpg", "--export", self._name))

    def demand(self, scopes: dict[str, object], default: object = ACCEPT) -> None:
        self.policy.write_text(json.dumps({"default": default, "transports": {"docker": scopes}}))

    def copy(self, source: str, target: str, *, sign: bool = True, enter: Sequence[str] = ()) -> None:
        """Copy an image within or between test registries; `enter` runs a program where they are."""
        self.run(
            *enter,
            *(
                "skopeo",
                "--insecure-policy",
                "--registries.d",
                str(self.folder / "registries.d"),
                "copy",
                "-q",
            ),
            *(
                "--src-tls-verify=false",
                "--dest-tls-verify=false",
                *(("--sign-by", self._name) if sign else ()),
            ),
            *(f"docker://{source}", f"docker://{target}"),
        )

    def run(self, *argv: str) -> bytes:
        variables = {**os.environ, "GNUPGHOME": str(self.folder)}
        done = subprocess.run(argv, env=variables, capture_output=True, timeout=2 * TIMEOUT_S, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout


@contextmanager
def signer() -> Iterator[Signer]:
    with tempfile.TemporaryDirectory(prefix="covey-sign-") as folder:  # short enough for gpg-agent's socket
        try:
            yield Signer(Path(folder))
        finally:
            subprocess.run(["gpgconf", "--homedir", folder, "--kill", "gpg-agent"], check=True, timeout=60)


def named_image(name: str) -> Image:
    return Image(layers=((text("name", name),),), config={"Cmd": [name]})


def checking_store(folder: Path, keys: Signer, settings: RegistrySettings = DEFAULTS) -> SkopeoImages:
    return SkopeoImages(folder / "images", folder / "run", settings, str(keys.policy))


def command_of(images: SkopeoImages, reference: str) -> str:
    return asyncio.run(images.ensure(reference)).config.cmd[0]


def causes(watcher: PolicyWatcher) -> str:
    asyncio.run(watcher.check())
    return "\n".join(each.cause for each in watcher.conditions())


def lacks_sigstore() -> bool:
    return b"sigstore disabled" in Path(skopeo()).read_bytes()
