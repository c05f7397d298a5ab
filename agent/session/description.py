"""The node's description: its platform, resources and labels."""

from covey.feature_level import FEATURE_LEVEL
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeDescription, NodeNetworking
from covey.model.specs import Platform, Resources

NANO = 10**9
NOT_TRIED = NodeNetworking()


def describe(
    config: NodeConfig,
    hostname: str,
    architecture: str,
    cpus: int,
    memory_bytes: int,
    version: str,
    networking: NodeNetworking = NOT_TRIED,
    boot_id: str = "",
) -> NodeDescription:
    """Describe the node. Settings in `config` win over what was found on the host."""
    return NodeDescription(
        hostname=config.node_name or hostname,
        platform=Platform(os="linux", architecture=architecture),
        resources=resources_of(config, cpus, memory_bytes),
        engine_version=version,
        engine_labels=config.engine_labels,
        data_address=config.data_address or config.advertise_address,
        networking=networking,
        feature_level=FEATURE_LEVEL,
        boot_id=boot_id,
        allowed=config.allowed,
    )


def resources_of(config: NodeConfig, cpus: int, memory_bytes: int) -> Resources:
    """Return what the node offers to tasks. Settings in `config` win over what was found on the host."""
    return Resources(
        nano_cpus=config.nano_cpus or cpus * NANO,
        memory_bytes=config.memory_bytes or memory_bytes,
        generic=config.generic_resources,
    )
