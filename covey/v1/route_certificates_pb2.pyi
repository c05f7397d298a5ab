from covey.v1 import objects_pb2 as _objects_pb2
from covey.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CertificateStatus(_message.Message):
    __slots__ = ("host", "issuer", "secret", "expires_at_ns", "ordering", "problem", "retry_at_ns", "wildcard")
    HOST_FIELD_NUMBER: _ClassVar[int]
    ISSUER_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_NS_FIELD_NUMBER: _ClassVar[int]
    ORDERING_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    RETRY_AT_NS_FIELD_NUMBER: _ClassVar[int]
    WILDCARD_FIELD_NUMBER: _ClassVar[int]
    host: str
    issuer: _types_pb2.CertificateIssuer
    secret: str
    expires_at_ns: int
    ordering: bool
    problem: _objects_pb2.CertificateProblem
    retry_at_ns: int
    wildcard: str
    def __init__(self, host: _Optional[str] = ..., issuer: _Optional[_Union[_types_pb2.CertificateIssuer, str]] = ..., secret: _Optional[str] = ..., expires_at_ns: _Optional[int] = ..., ordering: _Optional[bool] = ..., problem: _Optional[_Union[_objects_pb2.CertificateProblem, _Mapping]] = ..., retry_at_ns: _Optional[int] = ..., wildcard: _Optional[str] = ...) -> None: ...

class ListRouteCertificatesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListRouteCertificatesResponse(_message.Message):
    __slots__ = ("statuses",)
    STATUSES_FIELD_NUMBER: _ClassVar[int]
    statuses: _containers.RepeatedCompositeFieldContainer[CertificateStatus]
    def __init__(self, statuses: _Optional[_Iterable[_Union[CertificateStatus, _Mapping]]] = ...) -> None: ...

class GetRouteRootRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetRouteRootResponse(_message.Message):
    __slots__ = ("certificate_pem",)
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    def __init__(self, certificate_pem: _Optional[str] = ...) -> None: ...

class CreateRouteRootRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CreateRouteRootResponse(_message.Message):
    __slots__ = ("certificate_pem",)
    CERTIFICATE_PEM_FIELD_NUMBER: _ClassVar[int]
    certificate_pem: str
    def __init__(self, certificate_pem: _Optional[str] = ...) -> None: ...

class GetAcmeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DnsChallenges(_message.Message):
    __slots__ = ("secret", "zones", "records")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    ZONES_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    secret: str
    zones: _containers.RepeatedScalarFieldContainer[str]
    records: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, secret: _Optional[str] = ..., zones: _Optional[_Iterable[str]] = ..., records: _Optional[_Iterable[str]] = ...) -> None: ...

class GetAcmeResponse(_message.Message):
    __slots__ = ("settings", "account_url", "dns")
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    ACCOUNT_URL_FIELD_NUMBER: _ClassVar[int]
    DNS_FIELD_NUMBER: _ClassVar[int]
    settings: _objects_pb2.AcmeSettings
    account_url: str
    dns: DnsChallenges
    def __init__(self, settings: _Optional[_Union[_objects_pb2.AcmeSettings, _Mapping]] = ..., account_url: _Optional[str] = ..., dns: _Optional[_Union[DnsChallenges, _Mapping]] = ...) -> None: ...

class EnableAcmeRequest(_message.Message):
    __slots__ = ("directory_url", "ca_pem", "email", "agrees_to_terms", "eab_key_id", "eab_key", "dns_secret")
    DIRECTORY_URL_FIELD_NUMBER: _ClassVar[int]
    CA_PEM_FIELD_NUMBER: _ClassVar[int]
    EMAIL_FIELD_NUMBER: _ClassVar[int]
    AGREES_TO_TERMS_FIELD_NUMBER: _ClassVar[int]
    EAB_KEY_ID_FIELD_NUMBER: _ClassVar[int]
    EAB_KEY_FIELD_NUMBER: _ClassVar[int]
    DNS_SECRET_FIELD_NUMBER: _ClassVar[int]
    directory_url: str
    ca_pem: str
    email: str
    agrees_to_terms: bool
    eab_key_id: str
    eab_key: str
    dns_secret: str
    def __init__(self, directory_url: _Optional[str] = ..., ca_pem: _Optional[str] = ..., email: _Optional[str] = ..., agrees_to_terms: _Optional[bool] = ..., eab_key_id: _Optional[str] = ..., eab_key: _Optional[str] = ..., dns_secret: _Optional[str] = ...) -> None: ...

class EnableAcmeResponse(_message.Message):
    __slots__ = ("settings",)
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    settings: _objects_pb2.AcmeSettings
    def __init__(self, settings: _Optional[_Union[_objects_pb2.AcmeSettings, _Mapping]] = ...) -> None: ...

class DisableAcmeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DisableAcmeResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RenewRouteCertificateRequest(_message.Message):
    __slots__ = ("host",)
    HOST_FIELD_NUMBER: _ClassVar[int]
    host: str
    def __init__(self, host: _Optional[str] = ...) -> None: ...

class RenewRouteCertificateResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
