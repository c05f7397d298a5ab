"""Recognizes credentials by the names of variables, labels and flags, and by their place in a text. Pure."""

import re
from collections.abc import Iterator

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_PASSWORD = re.compile(
    r".*(password|passwd|passphrase)|passwords|(db|root|admin|user)?pwd?"
    r"|(?!(by|com|encom|over|sur|under|low|high|band|multi|ask)pass).*pass"
)
_CREDENTIAL = re.compile(
    rf"{_PASSWORD.pattern}|.*(secret|token)|(api|auth|access|secret|master|private|encryption)?keys?"
    r"|secrets|credentials?|masterauth|psk"
)
_AS_LAST_WORD = ("auth", "salt")
"""Elsewhere these name a topic: `AUTH_PROXY`, `SALT_MASTER`."""
_NOT_SECRET = re.compile(
    r"\b(allow|enable|disable|use|skip|generate) .*|\b(no|random|min|max)( root| api| basic)? \w+$"
    r"|\b(pub|public|publishable) .*(keys?|token)$"
    r"|\b((cache|routing|sort|partition|site) keys?|(proxy|fastcgi|uwsgi|grpc) pass|(smtp|mail) auth)$"
)
"""In the words up to that one, these mean a switch, a number, something public or another thing: `NO_PASSWORD`."""
_PROPERTY = re.compile(
    r"(file|filename|path|dir|directory|folder|location|volume|vol|url|uri|port"
    r"|id|name|username|env|header|prefix|type|format|algorithm|alg|method|mode|policy|version|issuer|audience"
    r"|scope|ttl|timeout|lifetime|duration|validity|age|interval|second|minute|hour|day|length|size|bit|count|limit"
    r"|round|iteration|required|reset|public|pub)s?|expir.*|(en|dis)abled?"
)
"""After the word, these name something about the credential: `PASSWORD_FILE`, `TOKEN_TTL`."""
_SOURCE = re.compile(r"(endpoint|host|domain|provider|backend|region|store|storage)s?")
"""These say where keys or tokens come from: `SECRETS_BACKEND`. After a password they say whose it is."""
_LOGINS = re.compile(r"auth[._-]?users$", re.IGNORECASE)
_IN_URL = re.compile(r"://[^:/@]*:(.+)")
_BEARER = re.compile(r"\bBearer ([^\s'\"$]+)")
_NAME = re.compile(r"(?<![\w.-])(?:([\w.-]++)(?:=|: )|(-[\w.-]++) (?!-))")
_VALUE = re.compile(r"""(?!["']?\$[A-Za-z_({])(?:'[^']+'|"[^"]+"|[^\s'"]+)""")
_INNER_CHARS_MAX = 1000  # of a value within another one; else each of many names in a word reads all the rest


def names_credential(name: str) -> bool:
    """Return whether a whole word marks a name as that of a credential. Of a name with dots, the last part counts."""
    if _LOGINS.search(name):  # the logins of a proxy
        return True
    words = [word.lower() for word in _WORD.findall(name.rpartition(".")[2])]
    marks = [at for at, word in enumerate(words) if _CREDENTIAL.fullmatch(word)]
    if not marks and not (words and words[-1] in _AS_LAST_WORD):
        return False
    at = max(marks, default=len(words) - 1)
    return not (
        _NOT_SECRET.search(" ".join(words[: at + 1]))
        or any(map(_PROPERTY.fullmatch, words[at + 1 :]))
        or (any(map(_SOURCE.fullmatch, words[at + 1 :])) and not _PASSWORD.fullmatch(words[at]))
    )


def passwords_in_urls(text: str) -> Iterator[str]:
    """Yield the passwords of the URLs in a text. Each reaches to the last `@` of its word."""
    return (found[1] for word in text.split() if (found := _IN_URL.search(word.rpartition("@")[0])))


def credentials_in(text: str) -> Iterator[str]:
    """Yield what stands in the place of a credential: in a URL, or after `Bearer`, `--password` or `TOKEN=`."""
    yield from passwords_in_urls(text)
    yield from (found[1] for found in _BEARER.finditer(text))
    covered = 0
    for start in (found.end() for found in _NAME.finditer(text) if names_credential(found[1] or found[2])):
        if value := _VALUE.match(text, start, start + _INNER_CHARS_MAX if start < covered else len(text)):
            covered = max(covered, value.end())
            yield value[0].strip("'\"")
