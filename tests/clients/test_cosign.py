"""The commands and files of docs/how-to/build-images.md#sign-with-cosign, with the real cosign and a current skopeo.

All runs in a network namespace that has only a registry, so no transparency log or other service can take part.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

from agent.images.policy_watcher import PolicyWatcher
from covey.errors import FailedPrecondition
from covey.io import netns, process
from devcluster import namespaces
from tests.support.docker_api.real_programs import program
from tests.support.images.registry import Registry, registry
from tests.support.images.signing import (
    Signer,
    causes,
    checking_store,
    command_of,
    lacks_sigstore,
    named_image,
    signer,
)

pytestmark = pytest.mark.root
PAGE = Path(__file__).parents[2] / "docs/how-to/build-images.md"


def test_signatures_by_cosign_work_as_documented(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program("cosign")
    monkeypatch.setattr(process, "_PLACES", f"{tmp_path}:{process._PLACES}")  # in place of /usr/local/bin

    def story() -> None:
        with signer() as keys, registry(tmp_path / "registry") as server:
            sign_and_pull(tmp_path, keys, server)

    namespaces.create(namespace := tmp_path / "netns")
    try:
        netns.call_inside(namespace, story)
    finally:
        netns.delete(namespace)


def sign_and_pull(folder: Path, keys: Signer, server: Registry) -> None:
    section = PAGE.read_text().partition("### Sign with cosign")[2].partition("\n##")[0]
    section = section.replace("registry.example.com", server.address).replace("/etc/containers", str(folder))
    _, commands, locations, policy = re.findall(r"```\w+.*?\n(.*?)```", section, re.DOTALL)
    new_key, sign = commands.split("\n", 1)
    (keys.folder / "registries.d/example.yaml").write_text(locations)
    keys.policy.write_text(policy)
    images, watcher = checking_store(folder, keys), PolicyWatcher(str(keys.policy), folder)

    def pushed(tag: str, script: str) -> str:
        digest = server.push(named_image(tag), f"shop/web:{tag}")
        if tag == "platforms":
            server.push_list(
                {"s390x": named_image("other"), "amd64": named_image(tag), "arm64": named_image(tag)},
                f"shop/web:{tag}",
            )
            inspect = ("skopeo", "inspect", "--tls-verify=false", "--format={{.Digest}}")
            digest = keys.run(*inspect, f"docker://{server.address}/shop/web:{tag}").decode().strip()
        variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "COSIGN_PASSWORD": "", "DIGEST": digest}
        subprocess.run(["sh", "-ec", script], cwd=folder, env=variables, check=True, timeout=120)
        return f"{server.address}/shop/web:{tag}@{digest}"

    def refuses(reference: str, words: str) -> None:
        with pytest.raises(FailedPrecondition, match=words):
            command_of(images, reference)

    signed = pushed("signed", commands)
    if lacks_sigstore():
        assert "cannot check signatures by cosign" in causes(watcher)
        refuses(signed, "cannot check signatures by cosign; install a current skopeo")
    (folder / "skopeo").symlink_to(program("skopeo-current"))
    assert causes(watcher) == ""
    assert command_of(images, signed) == command_of(images, signed.partition("@")[0]) == "signed"
    assert command_of(images, pushed("platforms", sign)) == "platforms"
    refuses(pushed("unsigned", "true"), "no signature exists")
    refuses(
        pushed("bundle", sign.replace("--new-bundle-format=false", "")), "needs --new-bundle-format=false"
    )
    refuses(
        pushed("foreign", f"mkdir other; cd other; {new_key}; {sign}"), "sign it with a key that the policy"
    )
    keys.policy.write_text(policy.replace("matchRepository", "matchRepoDigestOrExact"))
    refuses(signed, 'needs the signedIdentity "matchRepository"')
    keys.policy.write_text(policy.replace("cosign.pub", "cosign.key"))
    assert "not a public key" in causes(watcher)
    refuses(signed, "name cosign.pub")

    keys.demand({}, keys.signed_by)
    assert "kind of GPG key" in causes(watcher)
    keys.new_key("second", "rsa2048")
    keys.copy(by_gpg := pushed("gpg", "true").partition("@")[0], by_gpg)
    assert (causes(watcher), command_of(images, by_gpg)) == ("", "gpg")
