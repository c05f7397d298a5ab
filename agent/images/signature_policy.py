"""What a host's containers-policy.json(5) demands of an image, by the name that a service has for it. Pure.

skopeo checks signatures, but it looks up the place that it copies from: a mirror, or the folder with a loaded image. So
the requirements of the name are looked up here, and given to skopeo as the whole policy of that copy.

An image that the node has, even under another name, is checked against the registry unless it has passed with the same
name, requirements and keys. That fails while the registry is down, and with `--pull never`. An image from a mirror
needs a signature for its original name; if the mirror has none, the registry is asked. A task does not start if the
policy or a key cannot be read. A folder `registries.d` beside the file `signature-policy` replaces the host's.

Signatures are not verified at each start, because no task could then start while the registry is down.
"""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from covey.model.images.reference import Reference

Requirement = dict[str, Any]

OPEN_POLICY = b'{"default":[{"type":"insecureAcceptAnything"}]}\n'
NEWER_SKOPEO = "install a current skopeo as /usr/local/bin/skopeo"


class _Policy(msgspec.Struct, forbid_unknown_fields=True):
    default: list[Requirement]
    transports: dict[str, dict[str, list[Requirement]]] = {}


def requirements_of(policy: bytes, reference: Reference) -> list[Requirement]:
    """Return what an image must fulfil; nothing if any will do. Raises `msgspec.DecodeError`.

    With a digest, the scope of the tag can only add requirements: anybody can write any digest after a tag.
    """
    read = msgspec.json.decode(policy, type=_Policy)
    scopes = read.transports.get("docker", {})
    found = [next((scopes[each] for each in _scopes(reference) if each in scopes), read.default)]
    if reference.digest and (tagged := f"{reference.name}:{reference.tag}") in scopes:
        found.append(scopes[tagged])
    every = (each for listed in found for each in listed or [{"type": "reject"}])
    return [each for each in every if each != {"type": "insecureAcceptAnything"}]


def signature_requirements(policy: bytes) -> list[Requirement]:
    """Return each requirement for a signature once, whichever images it is for. Raises `msgspec.DecodeError`."""
    read = msgspec.json.decode(policy, type=_Policy)
    every = (
        each for listed in (read.default, *read.transports.get("docker", {}).values()) for each in listed
    )
    unsigned = ({"type": "insecureAcceptAnything"}, {"type": "reject"})
    return list({str(each): each for each in every if each not in unsigned}.values())


def inability(said: str) -> tuple[str, str] | None:
    """Return cause and remedy if skopeo's refusal of an image says that it could accept none."""
    if "sigstore disabled" in said:  # Debian 12's
        return "the node's skopeo cannot check signatures by cosign", NEWER_SKOPEO
    if "openpgp: unsupported feature" in said:  # one that is built without GnuPG
        return (
            "the node's skopeo cannot check signatures by the policy's kind of GPG key",
            "use an RSA key, or cosign",
        )
    if "parsing public key" in said or "No public keys imported" in said:
        return (
            "a key in the signature policy is not a public key of its kind",
            "name cosign.pub, or the file of `gpg --export`",
        )
    return None


def refusal_remedy(said: str, requirements: Sequence[Requirement]) -> str:
    """Say what to do about an image that skopeo has refused with these words."""
    remedy = "sign it with a key that the policy names"
    if lack := inability(said):
        return "; ".join(lack)
    if all(each.get("type") != "sigstoreSigned" for each in requirements):
        return remedy
    if "Signature for identity" in said:
        return 'sign it under this name; cosign signs no tag, so the policy needs the signedIdentity "matchRepository"'
    if "no signature exists" in said:
        return (
            f"{remedy}; cosign 3 needs --new-bundle-format=false --recursive, "
            "and registries.d use-sigstore-attachments"
        )
    return remedy


def _scopes(reference: Reference) -> Iterator[str]:
    """The scopes that cover an image, the most specific one first."""
    yield reference.pull_name
    name = reference.name
    while name:
        yield name
        name = name.rpartition("/")[0]
    domain = reference.registry.partition(":")[0]
    while domain := domain.partition(".")[2]:
        yield f"*.{domain}"
    yield ""


def key_files(requirements: object) -> Iterator[str]:
    """Yield the files with keys and certificates that requirements name."""
    if isinstance(requirements, list):
        for each in requirements:
            yield from key_files(each)
    elif isinstance(requirements, dict):
        for key, value in requirements.items():
            if key.endswith(("Path", "Paths")):
                yield from map(str, value if isinstance(value, list) else [value])
            else:
                yield from key_files(value)


def policy_for(requirements: Sequence[Requirement], reference: Reference, source: Reference) -> bytes:
    """Return the policy for copying `reference` from `source`. Signatures on a mirror are for the registry's name."""
    if source != reference:
        requirements = [
            {**each, "signedIdentity": _at_mirror(each.get("signedIdentity"), reference, source)}
            for each in requirements
        ]
    return msgspec.json.encode({"default": requirements})


def _at_mirror(identity: object, reference: Reference, mirror: Reference) -> object:
    signed = reference.name
    match identity:
        case {"type": "matchRepository"}:
            return {"type": "exactRepository", "dockerRepository": signed}
        case {"type": "matchExact"}:
            return {"type": "exactReference", "dockerReference": reference.pull_name}
        case {"type": "remapIdentity", "prefix": str(prefix), "signedPrefix": str(other)}:
            if f"{signed}/".startswith(f"{prefix}/"):
                signed = other + signed.removeprefix(prefix)
        case None | {"type": "matchRepoDigestOrExact"}:
            pass
        case _:
            return identity
    return {"type": "remapIdentity", "prefix": mirror.name, "signedPrefix": signed}
