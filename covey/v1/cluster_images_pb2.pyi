from covey.v1 import objects_pb2 as _objects_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ImageHolder(_message.Message):
    __slots__ = ("node_id", "name", "available")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    name: str
    available: bool
    def __init__(self, node_id: _Optional[str] = ..., name: _Optional[str] = ..., available: _Optional[bool] = ...) -> None: ...

class ListedImage(_message.Message):
    __slots__ = ("image", "holders", "services", "problem")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    image: _objects_pb2.ClusterImage
    holders: _containers.RepeatedCompositeFieldContainer[ImageHolder]
    services: _containers.RepeatedScalarFieldContainer[str]
    problem: str
    def __init__(self, image: _Optional[_Union[_objects_pb2.ClusterImage, _Mapping]] = ..., holders: _Optional[_Iterable[_Union[ImageHolder, _Mapping]]] = ..., services: _Optional[_Iterable[str]] = ..., problem: _Optional[str] = ...) -> None: ...

class ListClusterImagesRequest(_message.Message):
    __slots__ = ("image", "tags", "ids_only", "keys", "brief")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    IDS_ONLY_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    image: str
    tags: _containers.RepeatedScalarFieldContainer[str]
    ids_only: bool
    keys: _containers.RepeatedScalarFieldContainer[str]
    brief: bool
    def __init__(self, image: _Optional[str] = ..., tags: _Optional[_Iterable[str]] = ..., ids_only: _Optional[bool] = ..., keys: _Optional[_Iterable[str]] = ..., brief: _Optional[bool] = ...) -> None: ...

class ListClusterImagesResponse(_message.Message):
    __slots__ = ("image", "config_digests", "images")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    CONFIG_DIGESTS_FIELD_NUMBER: _ClassVar[int]
    IMAGES_FIELD_NUMBER: _ClassVar[int]
    image: ListedImage
    config_digests: _containers.RepeatedScalarFieldContainer[str]
    images: _containers.RepeatedCompositeFieldContainer[_objects_pb2.ClusterImage]
    def __init__(self, image: _Optional[_Union[ListedImage, _Mapping]] = ..., config_digests: _Optional[_Iterable[str]] = ..., images: _Optional[_Iterable[_Union[_objects_pb2.ClusterImage, _Mapping]]] = ...) -> None: ...

class BeginImageLoadRequest(_message.Message):
    __slots__ = ("image", "avoid", "node_id")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    AVOID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    image: _objects_pb2.ClusterImage
    avoid: _containers.RepeatedScalarFieldContainer[str]
    node_id: str
    def __init__(self, image: _Optional[_Union[_objects_pb2.ClusterImage, _Mapping]] = ..., avoid: _Optional[_Iterable[str]] = ..., node_id: _Optional[str] = ...) -> None: ...

class BeginImageLoadResponse(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    def __init__(self, node_id: _Optional[str] = ...) -> None: ...

class FinishImageLoadRequest(_message.Message):
    __slots__ = ("digest", "node_id", "names")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    digest: str
    node_id: str
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, digest: _Optional[str] = ..., node_id: _Optional[str] = ..., names: _Optional[_Iterable[str]] = ...) -> None: ...

class FinishImageLoadResponse(_message.Message):
    __slots__ = ("image",)
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    image: ListedImage
    def __init__(self, image: _Optional[_Union[ListedImage, _Mapping]] = ...) -> None: ...

class TagImageRequest(_message.Message):
    __slots__ = ("image", "name")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    image: str
    name: str
    def __init__(self, image: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class TagImageResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class UntagImageRequest(_message.Message):
    __slots__ = ("image", "force", "if_unused")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    IF_UNUSED_FIELD_NUMBER: _ClassVar[int]
    image: str
    force: bool
    if_unused: bool
    def __init__(self, image: _Optional[str] = ..., force: _Optional[bool] = ..., if_unused: _Optional[bool] = ...) -> None: ...

class UntagImageResponse(_message.Message):
    __slots__ = ("names", "digest", "services", "other_names")
    NAMES_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    SERVICES_FIELD_NUMBER: _ClassVar[int]
    OTHER_NAMES_FIELD_NUMBER: _ClassVar[int]
    names: _containers.RepeatedScalarFieldContainer[str]
    digest: str
    services: _containers.RepeatedScalarFieldContainer[str]
    other_names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, names: _Optional[_Iterable[str]] = ..., digest: _Optional[str] = ..., services: _Optional[_Iterable[str]] = ..., other_names: _Optional[_Iterable[str]] = ...) -> None: ...

class RecordImagePushRequest(_message.Message):
    __slots__ = ("digest", "repo_digest")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    REPO_DIGEST_FIELD_NUMBER: _ClassVar[int]
    digest: str
    repo_digest: str
    def __init__(self, digest: _Optional[str] = ..., repo_digest: _Optional[str] = ...) -> None: ...

class RecordImagePushResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReadImageBlobRequest(_message.Message):
    __slots__ = ("image_digest", "blob_digest", "offset")
    IMAGE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    BLOB_DIGEST_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    image_digest: str
    blob_digest: str
    offset: int
    def __init__(self, image_digest: _Optional[str] = ..., blob_digest: _Optional[str] = ..., offset: _Optional[int] = ...) -> None: ...

class ReadImageBlobResponse(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...

class ListHeldImagesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListHeldImagesResponse(_message.Message):
    __slots__ = ("image",)
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    image: _objects_pb2.ClusterImage
    def __init__(self, image: _Optional[_Union[_objects_pb2.ClusterImage, _Mapping]] = ...) -> None: ...

class ReportBlobsRequest(_message.Message):
    __slots__ = ("lost", "present", "disk_short")
    LOST_FIELD_NUMBER: _ClassVar[int]
    PRESENT_FIELD_NUMBER: _ClassVar[int]
    DISK_SHORT_FIELD_NUMBER: _ClassVar[int]
    lost: _containers.RepeatedScalarFieldContainer[str]
    present: _containers.RepeatedScalarFieldContainer[str]
    disk_short: bool
    def __init__(self, lost: _Optional[_Iterable[str]] = ..., present: _Optional[_Iterable[str]] = ..., disk_short: _Optional[bool] = ...) -> None: ...

class ReportBlobsResponse(_message.Message):
    __slots__ = ("holds_more",)
    HOLDS_MORE_FIELD_NUMBER: _ClassVar[int]
    holds_more: bool
    def __init__(self, holds_more: _Optional[bool] = ...) -> None: ...
