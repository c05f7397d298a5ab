from covey.v1 import specs_pb2 as _specs_pb2
from covey.v1 import volumes_pb2 as _volumes_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListImages(_message.Message):
    __slots__ = ("tags", "ids_only", "keys", "brief")
    TAGS_FIELD_NUMBER: _ClassVar[int]
    IDS_ONLY_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    tags: _containers.RepeatedScalarFieldContainer[str]
    ids_only: bool
    keys: _containers.RepeatedScalarFieldContainer[str]
    brief: bool
    def __init__(self, tags: _Optional[_Iterable[str]] = ..., ids_only: _Optional[bool] = ..., keys: _Optional[_Iterable[str]] = ..., brief: _Optional[bool] = ...) -> None: ...

class ImageList(_message.Message):
    __slots__ = ("images", "bytes", "ids")
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    images: _containers.RepeatedCompositeFieldContainer[Image]
    bytes: int
    ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, images: _Optional[_Iterable[_Union[Image, _Mapping]]] = ..., bytes: _Optional[int] = ..., ids: _Optional[_Iterable[str]] = ...) -> None: ...

class Image(_message.Message):
    __slots__ = ("id", "tags", "digests", "created_ns", "size_bytes", "labels", "task_ids", "last_used_ns", "configuration", "shared_bytes", "layer_bytes", "from_cluster", "cluster_digests")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    DIGESTS_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    TASK_IDS_FIELD_NUMBER: _ClassVar[int]
    LAST_USED_NS_FIELD_NUMBER: _ClassVar[int]
    CONFIGURATION_FIELD_NUMBER: _ClassVar[int]
    SHARED_BYTES_FIELD_NUMBER: _ClassVar[int]
    LAYER_BYTES_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    id: str
    tags: _containers.RepeatedScalarFieldContainer[str]
    digests: _containers.RepeatedScalarFieldContainer[str]
    created_ns: int
    size_bytes: int
    labels: _containers.ScalarMap[str, str]
    task_ids: _containers.RepeatedScalarFieldContainer[str]
    last_used_ns: int
    configuration: bytes
    shared_bytes: int
    layer_bytes: _containers.RepeatedScalarFieldContainer[int]
    from_cluster: bool
    cluster_digests: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., tags: _Optional[_Iterable[str]] = ..., digests: _Optional[_Iterable[str]] = ..., created_ns: _Optional[int] = ..., size_bytes: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., task_ids: _Optional[_Iterable[str]] = ..., last_used_ns: _Optional[int] = ..., configuration: _Optional[bytes] = ..., shared_bytes: _Optional[int] = ..., layer_bytes: _Optional[_Iterable[int]] = ..., from_cluster: _Optional[bool] = ..., cluster_digests: _Optional[_Iterable[str]] = ...) -> None: ...

class ReadImageLayer(_message.Message):
    __slots__ = ("image_id", "index")
    IMAGE_ID_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    image_id: str
    index: int
    def __init__(self, image_id: _Optional[str] = ..., index: _Optional[int] = ...) -> None: ...

class ReadContainerLayer(_message.Message):
    __slots__ = ("pause",)
    PAUSE_FIELD_NUMBER: _ClassVar[int]
    pause: bool
    def __init__(self, pause: _Optional[bool] = ...) -> None: ...

class PullImage(_message.Message):
    __slots__ = ("reference", "auth", "from_cluster")
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    AUTH_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    reference: str
    auth: _specs_pb2.RegistryAuth
    from_cluster: bool
    def __init__(self, reference: _Optional[str] = ..., auth: _Optional[_Union[_specs_pb2.RegistryAuth, _Mapping]] = ..., from_cluster: _Optional[bool] = ...) -> None: ...

class PullProgress(_message.Message):
    __slots__ = ("seconds",)
    SECONDS_FIELD_NUMBER: _ClassVar[int]
    seconds: int
    def __init__(self, seconds: _Optional[int] = ...) -> None: ...

class RemoveImages(_message.Message):
    __slots__ = ("references", "tagged", "unused_ns", "force", "labels")
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    TAGGED_FIELD_NUMBER: _ClassVar[int]
    UNUSED_NS_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    references: _containers.RepeatedScalarFieldContainer[str]
    tagged: bool
    unused_ns: int
    force: bool
    labels: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, references: _Optional[_Iterable[str]] = ..., tagged: _Optional[bool] = ..., unused_ns: _Optional[int] = ..., force: _Optional[bool] = ..., labels: _Optional[_Iterable[str]] = ...) -> None: ...

class Blob(_message.Message):
    __slots__ = ("digest", "size")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    digest: str
    size: int
    def __init__(self, digest: _Optional[str] = ..., size: _Optional[int] = ...) -> None: ...

class BlobList(_message.Message):
    __slots__ = ("blobs",)
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    blobs: _containers.RepeatedCompositeFieldContainer[Blob]
    def __init__(self, blobs: _Optional[_Iterable[_Union[Blob, _Mapping]]] = ...) -> None: ...

class FindBlobs(_message.Message):
    __slots__ = ("blobs", "need_room")
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    NEED_ROOM_FIELD_NUMBER: _ClassVar[int]
    blobs: _containers.RepeatedCompositeFieldContainer[Blob]
    need_room: bool
    def __init__(self, blobs: _Optional[_Iterable[_Union[Blob, _Mapping]]] = ..., need_room: _Optional[bool] = ...) -> None: ...

class HoldImage(_message.Message):
    __slots__ = ("digest", "blobs")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    BLOBS_FIELD_NUMBER: _ClassVar[int]
    digest: str
    blobs: _containers.RepeatedCompositeFieldContainer[Blob]
    def __init__(self, digest: _Optional[str] = ..., blobs: _Optional[_Iterable[_Union[Blob, _Mapping]]] = ...) -> None: ...

class ReadBlob(_message.Message):
    __slots__ = ("digest", "offset")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    digest: str
    offset: int
    def __init__(self, digest: _Optional[str] = ..., offset: _Optional[int] = ...) -> None: ...

class PushImage(_message.Message):
    __slots__ = ("digest", "reference", "auth")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    AUTH_FIELD_NUMBER: _ClassVar[int]
    digest: str
    reference: str
    auth: _specs_pb2.RegistryAuth
    def __init__(self, digest: _Optional[str] = ..., reference: _Optional[str] = ..., auth: _Optional[_Union[_specs_pb2.RegistryAuth, _Mapping]] = ...) -> None: ...

class PushProgress(_message.Message):
    __slots__ = ("done_bytes", "total_bytes", "digest")
    DONE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    done_bytes: int
    total_bytes: int
    digest: str
    def __init__(self, done_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., digest: _Optional[str] = ...) -> None: ...

class ReadDiskUsage(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DiskUsage(_message.Message):
    __slots__ = ("images", "images_in_use", "image_bytes", "image_reclaimable_bytes", "containers", "containers_running", "container_bytes", "volumes", "volumes_in_use", "volume_bytes", "volume_reclaimable_bytes", "log_bytes", "free_bytes", "disk_bytes", "task_bytes", "measured_volumes", "set_aside", "set_aside_bytes", "trash", "trash_bytes", "build_bytes")
    class TaskBytesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    IMAGES_IN_USE_FIELD_NUMBER: _ClassVar[int]
    IMAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    IMAGE_RECLAIMABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_RUNNING_FIELD_NUMBER: _ClassVar[int]
    CONTAINER_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_FIELD_NUMBER: _ClassVar[int]
    VOLUMES_IN_USE_FIELD_NUMBER: _ClassVar[int]
    VOLUME_BYTES_FIELD_NUMBER: _ClassVar[int]
    VOLUME_RECLAIMABLE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LOG_BYTES_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_BYTES_FIELD_NUMBER: _ClassVar[int]
    TASK_BYTES_FIELD_NUMBER: _ClassVar[int]
    MEASURED_VOLUMES_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_FIELD_NUMBER: _ClassVar[int]
    SET_ASIDE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TRASH_FIELD_NUMBER: _ClassVar[int]
    TRASH_BYTES_FIELD_NUMBER: _ClassVar[int]
    BUILD_BYTES_FIELD_NUMBER: _ClassVar[int]
    images: int
    images_in_use: int
    image_bytes: int
    image_reclaimable_bytes: int
    containers: int
    containers_running: int
    container_bytes: int
    volumes: int
    volumes_in_use: int
    volume_bytes: int
    volume_reclaimable_bytes: int
    log_bytes: int
    free_bytes: int
    disk_bytes: int
    task_bytes: _containers.ScalarMap[str, int]
    measured_volumes: _containers.RepeatedCompositeFieldContainer[_volumes_pb2.Volume]
    set_aside: int
    set_aside_bytes: int
    trash: int
    trash_bytes: int
    build_bytes: int
    def __init__(self, images: _Optional[int] = ..., images_in_use: _Optional[int] = ..., image_bytes: _Optional[int] = ..., image_reclaimable_bytes: _Optional[int] = ..., containers: _Optional[int] = ..., containers_running: _Optional[int] = ..., container_bytes: _Optional[int] = ..., volumes: _Optional[int] = ..., volumes_in_use: _Optional[int] = ..., volume_bytes: _Optional[int] = ..., volume_reclaimable_bytes: _Optional[int] = ..., log_bytes: _Optional[int] = ..., free_bytes: _Optional[int] = ..., disk_bytes: _Optional[int] = ..., task_bytes: _Optional[_Mapping[str, int]] = ..., measured_volumes: _Optional[_Iterable[_Union[_volumes_pb2.Volume, _Mapping]]] = ..., set_aside: _Optional[int] = ..., set_aside_bytes: _Optional[int] = ..., trash: _Optional[int] = ..., trash_bytes: _Optional[int] = ..., build_bytes: _Optional[int] = ...) -> None: ...
