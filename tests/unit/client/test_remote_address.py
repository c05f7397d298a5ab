import pytest

from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import ssh_command
from covey.errors import InvalidArgument


@pytest.mark.parametrize(
    ("text", "address", "again"),
    [
        ("tcp://m1", RemoteAddress("tcp", "m1", 2377), "tcp://m1:2377"),
        ("tcp://192.0.2.1:99/", RemoteAddress("tcp", "192.0.2.1", 99), "tcp://192.0.2.1:99"),
        ("tcp://[2001:db8::1]", RemoteAddress("tcp", "2001:db8::1", 2377), "tcp://[2001:db8::1]:2377"),
        ("ssh://m1", RemoteAddress("ssh", "m1"), "ssh://m1"),
        ("ssh://anna@m1:22", RemoteAddress("ssh", "m1", 22, "anna"), "ssh://anna@m1:22"),
        ("ssh://[2001:db8::1]", RemoteAddress("ssh", "2001:db8::1"), "ssh://[2001:db8::1]"),
    ],
)
def test_addresses_of_other_machines(text: str, address: RemoteAddress, again: str) -> None:
    assert Host.parse(text).remote == address
    assert str(address) == again


@pytest.mark.parametrize(
    "text",
    [
        "tcp://",
        "tcp:m1",
        "tcp://m1:0",
        "tcp://m1:65536",
        "tcp://anna@m1",
        "tcp://m1/path",
        "tcp://m1:2377,m2",
        "ssh://-oProxyCommand=x",
        "ssh://-l@m1",
        "ssh://m1 m2",
        "ssh://anna:word@m1",
        "ssh://m1\n",
        "ssh://2001:db8::1",
    ],
)
def test_other_forms_are_refused_with_the_text(text: str) -> None:
    with pytest.raises(InvalidArgument, match="COVEY_HOST: ") as caught:
        Host.parse(text)
    assert repr(text) in str(caught.value)


def test_the_host_of_ssh_is_never_an_option() -> None:
    command = ssh_command(RemoteAddress("ssh", "m1", 2222, "anna"), "manager")
    assert command[-6:] == ["--", "m1", "covey", "system", "dial-stdio", "manager"]
    assert " -l anna -p 2222 -- m1 " in " ".join(command)
