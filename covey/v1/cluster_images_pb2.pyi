from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import specs_pb2 as _specs_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ImageBlob(_message.Message):
    __slots__ = ("digest", "size_bytes")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    digest: str
    size_bytes: int
    def __init__(self, digest: _Optional[str] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class ClusterImage(_message.Message):
    __slots__ = ("id", "meta", "names", "media_type", "manifest", "config", "layers", "platform", "created_ns", "labels", "holders", "receivers", "renewals", "nameless")
    class LabelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    MEDIA_TYPE_FIELD_NUMBER: _ClassVar[int]
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    LAYERS_FIELD_NUMBER: _ClassVar[int]
    PLATFORM_FIELD_NUMBER: _ClassVar[int]
    CREATED_NS_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    RECEIVERS_FIELD_NUMBER: _ClassVar[int]
    RENEWALS_FIELD_NUMBER: _ClassVar[int]
    NAMELESS_FIELD_NUMBER: _ClassVar[int]
    id: str
    meta: _objects_pb2.Meta
    names: _containers.RepeatedScalarFieldContainer[str]
    media_type: str
    manifest: ImageBlob
    config: ImageBlob
    layers: _containers.RepeatedCompositeFieldContainer[ImageBlob]
    platform: _specs_pb2.Platform
    created_ns: int
    labels: _containers.ScalarMap[str, str]
    holders: _containers.RepeatedScalarFieldContainer[str]
    receivers: _containers.RepeatedScalarFieldContainer[str]
    renewals: int
    nameless: bool
    def __init__(self, id: _Optional[str] = ..., meta: _Optional[_Union[_objects_pb2.Meta, _Mapping]] = ..., names: _Optional[_Iterable[str]] = ..., media_type: _Optional[str] = ..., manifest: _Optional[_Union[ImageBlob, _Mapping]] = ..., config: _Optional[_Union[ImageBlob, _Mapping]] = ..., layers: _Optional[_Iterable[_Union[ImageBlob, _Mapping]]] = ..., platform: _Optional[_Union[_specs_pb2.Platform, _Mapping]] = ..., created_ns: _Optional[int] = ..., labels: _Optional[_Mapping[str, str]] = ..., holders: _Optional[_Iterable[str]] = ..., receivers: _Optional[_Iterable[str]] = ..., renewals: _Optional[int] = ..., nameless: _Optional[bool] = ...) -> None: ...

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
    image: ClusterImage
    holders: _containers.RepeatedCompositeFieldContainer[ImageHolder]
    services: _containers.RepeatedScalarFieldContainer[str]
    problem: str
    def __init__(self, image: _Optional[_Union[ClusterImage, _Mapping]] = ..., holders: _Optional[_Iterable[_Union[ImageHolder, _Mapping]]] = ..., services: _Optional[_Iterable[str]] = ..., problem: _Optional[str] = ...) -> None: ...

class ListClusterImagesRequest(_message.Message):
    __slots__ = ("image",)
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    image: str
    def __init__(self, image: _Optional[str] = ...) -> None: ...

class ListClusterImagesResponse(_message.Message):
    __slots__ = ("image",)
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    image: ListedImage
    def __init__(self, image: _Optional[_Union[ListedImage, _Mapping]] = ...) -> None: ...

class BeginImageLoadRequest(_message.Message):
    __slots__ = ("image", "avoid", "node_id")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    AVOID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    image: ClusterImage
    avoid: _containers.RepeatedScalarFieldContainer[str]
    node_id: str
    def __init__(self, image: _Optional[_Union[ClusterImage, _Mapping]] = ..., avoid: _Optional[_Iterable[str]] = ..., node_id: _Optional[str] = ...) -> None: ...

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
    __slots__ = ("image", "force")
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    image: str
    force: bool
    def __init__(self, image: _Optional[str] = ..., force: _Optional[bool] = ...) -> None: ...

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
    image: ClusterImage
    def __init__(self, image: _Optional[_Union[ClusterImage, _Mapping]] = ...) -> None: ...

class ReportLostImagesRequest(_message.Message):
    __slots__ = ("digests",)
    DIGESTS_FIELD_NUMBER: _ClassVar[int]
    digests: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, digests: _Optional[_Iterable[str]] = ...) -> None: ...

class ReportLostImagesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
