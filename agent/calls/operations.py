"""All operations that calls can ask for. Each part lists its own."""

from .archive_operations import ArchiveOperations
from .blob_operations import BlobOperations
from .containers import ContainerOperations
from .exec_operations import ExecOperations
from .image_operations import ImageOperations
from .node_parts import NodeParts
from .path_operations import PathOperations
from .port_operations import PortOperations
from .received_call import Operations
from .route_operations import RouteOperations
from .usage_operations import UsageOperations
from .volume_operations import VolumeOperations


def all_operations(node: NodeParts) -> Operations:
    """Return the operations by the name of their field in `NodeCallRequest`."""
    return {
        **ArchiveOperations(node).operations(),
        **(BlobOperations(node.blobs, node.registries).operations() if node.blobs else {}),
        **ContainerOperations(node).operations(),
        **ImageOperations(node).operations(),
        **ExecOperations(node).operations(),
        **PathOperations().operations(),
        **PortOperations(node).operations(),
        **(RouteOperations(node.proxy).operations() if node.proxy else {}),
        **UsageOperations(node).operations(),
        **VolumeOperations(node).operations(),
    }
