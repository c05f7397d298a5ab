"""Stored passwords are recognized. The stored forms are from PostgreSQL 15's `rolpassword`."""

import pytest

from covey.backups.postgres_passwords import is_password_of

STORED = {
    "plain": "SCRAM-SHA-256$4096:Mmid0zhYseQJ3HLK3dCdNQ==$auWMbxuFUnoeFKxhurZ9zOOgHxrEkWXW0tdxaCT7kmI=:"
    "aSt6+T4W+1Ic2KQeBelZPJg9KNsUfS7McdNGJos/tRg=",
    "\ufb01ve\u00a0a\u00adb": "SCRAM-SHA-256$4096:dJyC0BCQT9S+nTy/5AVoKQ==$FGoruOR72e84HXo4KkI5WDw9xl/qltElk9nujxXZWE4=:"
    "xEcfV8CrmwiIq7xqzEyoWaeqrjprTXStRMBJOiMrvTw=",
    "old": "md5b62f2fccedde4115ae19bd7d092b206e",
}


@pytest.mark.parametrize("password", STORED)
def test_only_the_right_password_matches(password: str) -> None:
    matches = [each for each in STORED if is_password_of(b"app", password.encode(), STORED[each].encode())]
    assert matches == [password]
    assert not is_password_of(b"app", password.encode(), b"")
