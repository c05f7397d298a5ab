"""Config-only networks, which are only settings for other networks to copy (`config-from`).

The settings are copied into the new network when it is created. So agents and the allocator need not know where they came
from. A config-only network cannot be removed while a network names it as its source.
"""

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.networks.network_options import OVERLAY
from covey.model.specs import NetworkSpec
from covey.validation.errors import invalid
from covey.validation.networks import check_network
from manager.store.draft import Draft
from manager.store.lookup import find_network


def check_settings(spec: NetworkSpec) -> None:
    """Refuse what a config-only network, or a network that copies its settings, cannot have."""
    if spec.config_only:
        own = (("attachable", spec.attachable), ("ingress", spec.ingress), ("driver", spec.driver != OVERLAY))
        for field, given in own:
            if given:
                problem = "cannot have this option, as it is config-only; set it on the networks that use its settings"
                raise invalid(field, spec.name, problem)
        if spec.config_from:
            problem = "cannot be used by a config-only network; remove config-only or config-from"
            raise invalid("config-from", spec.config_from, problem)
    if spec.config_from and settings_of(spec) != settings_of(NetworkSpec()):
        problem = "already provides subnets, IP versions, internal and options; remove those, or config-from"
        raise invalid("config-from", spec.config_from, problem)


def settings_of(spec: NetworkSpec) -> NetworkSpec:
    """Return only the settings that are copied."""
    return NetworkSpec(
        internal=spec.internal, ipam=spec.ipam, options=spec.options, ipv4=spec.ipv4, ipv6=spec.ipv6
    )


def with_settings(draft: Draft, spec: NetworkSpec) -> NetworkSpec:
    """Return the spec with the settings of the network that it names, and check the result."""
    if not spec.config_from:
        return spec
    source = find_network(draft, spec.config_from, in_spec=True)
    if not source.spec.config_only:
        raise invalid(
            "config-from",
            source.spec.name,
            "is not config-only; name a network that was created as config-only",
        )
    if source.pending_delete:
        raise FailedPrecondition(f"config-from: {source.spec.name!r} is being removed; name another one")
    draft.require(source)  # so that it cannot be removed at the same time
    of = source.spec
    whole = replace(
        spec,
        internal=of.internal,
        ipam=of.ipam,
        options=of.options,
        ipv4=of.ipv4,
        ipv6=of.ipv6,
        config_from="",
    )
    check_network(whole)
    return replace(whole, config_from=of.name)
