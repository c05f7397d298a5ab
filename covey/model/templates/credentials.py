"""Recognizes credentials by their names: those of variables, labels and flags. Pure."""

import re

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_CREDENTIAL = re.compile(
    r".*(password|passwd|passphrase|secret|token)|(api|auth|access|secret|master|private|encryption)?keys?"
    r"|(db|root|admin|user|require)?(pass|pwd?)|passwords|secrets|credentials?|masterauth"
)
_NOT_SECRET = re.compile(r"allow|enable|disable|use|no|skip|random|generate|pub|public|publishable|min|max")
"""Before the word, these make the name a switch, a number or something public: `ALLOW_EMPTY_PASSWORD`."""
_OTHER_MEANING = re.compile(r"(cache|routing|sort|partition|site) keys?")
_PROPERTY = re.compile(
    r"(file|filename|path|dir|directory|folder|location|volume|vol|url|uri|endpoint|host|domain|port|provider|backend"
    r"|id|name|user|username|env|header|prefix|type|format|algorithm|alg|method|mode|policy|version|issuer|audience"
    r"|scope|ttl|timeout|lifetime|duration|validity|age|interval|second|minute|hour|day|length|size|bit|count|limit"
    r"|round|iteration|required|reset|public|pub|region|store|storage)s?|expir.*|(en|dis)abled?"
)
"""After the word, these name something about the credential: `PASSWORD_FILE`, `TOKEN_TTL`."""


def names_credential(name: str) -> bool:
    """Return whether a whole word marks a name as that of a credential. Of a name with dots, the last part counts."""
    if name.lower().endswith("auth.users"):  # the logins of a proxy
        return True
    words = [word.lower() for word in _WORD.findall(name.rpartition(".")[2])]
    at = max((at for at, word in enumerate(words) if _CREDENTIAL.fullmatch(word)), default=None)
    return not (
        at is None
        or any(map(_NOT_SECRET.fullmatch, words[:at]))
        or any(map(_PROPERTY.fullmatch, words[at + 1 :]))
        or _OTHER_MEANING.fullmatch(" ".join(words[max(at - 1, 0) : at + 1]))
    )
