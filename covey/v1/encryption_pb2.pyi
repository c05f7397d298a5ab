from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import tables_pb2 as _tables_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SetEncryptionRequest(_message.Message):
    __slots__ = ("encrypt",)
    ENCRYPT_FIELD_NUMBER: _ClassVar[int]
    encrypt: bool
    def __init__(self, encrypt: _Optional[bool] = ...) -> None: ...

class SetEncryptionResponse(_message.Message):
    __slots__ = ("late_nodes",)
    LATE_NODES_FIELD_NUMBER: _ClassVar[int]
    late_nodes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, late_nodes: _Optional[_Iterable[str]] = ...) -> None: ...

class CheckTunnelsRequest(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: str
    def __init__(self, node_id: _Optional[str] = ...) -> None: ...

class CheckTunnelsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class TryTunnels(_message.Message):
    __slots__ = ("trial_id", "peers", "networks", "probe")
    TRIAL_ID_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    NETWORKS_FIELD_NUMBER: _ClassVar[int]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    trial_id: str
    peers: _containers.RepeatedCompositeFieldContainer[_tables_pb2.PeerRow]
    networks: _containers.RepeatedCompositeFieldContainer[_objects_pb2.Network]
    probe: bool
    def __init__(self, trial_id: _Optional[str] = ..., peers: _Optional[_Iterable[_Union[_tables_pb2.PeerRow, _Mapping]]] = ..., networks: _Optional[_Iterable[_Union[_objects_pb2.Network, _Mapping]]] = ..., probe: _Optional[bool] = ...) -> None: ...

class TriedTunnels(_message.Message):
    __slots__ = ("keys", "broken_paths")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    BROKEN_PATHS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[_objects_pb2.TunnelKey]
    broken_paths: _containers.RepeatedCompositeFieldContainer[_objects_pb2.NodeCondition]
    def __init__(self, keys: _Optional[_Iterable[_Union[_objects_pb2.TunnelKey, _Mapping]]] = ..., broken_paths: _Optional[_Iterable[_Union[_objects_pb2.NodeCondition, _Mapping]]] = ...) -> None: ...

class AwaitSwitch(_message.Message):
    __slots__ = ("encrypt",)
    ENCRYPT_FIELD_NUMBER: _ClassVar[int]
    encrypt: bool
    def __init__(self, encrypt: _Optional[bool] = ...) -> None: ...
