"""Removes what must not be embedded from a text. Every line keeps its number."""

import re

from vectron.data.documents.decoding import CONTROL_CHARACTER

_ENCODED_DATA = re.compile(
    r"""
      data:[\w.+-]{1,50}/[\w.+-]{1,50}[;,] [^\s)"'>]{64,}+ (?:\n[A-Za-z0-9+/=]{40,}+)*+
    | (?<![\w+/=-]) (?=[\w+/=-]{0,50}\d) [\w+/=-]{256,}+
    | (?:^[ \t]*+[A-Za-z0-9+/]{60,}+={0,2}\n){4,}+
    """,
    re.VERBOSE | re.MULTILINE | re.ASCII,
)
# Only credentials with a documented format. A password in prose cannot be recognized.
_CREDENTIAL = re.compile(
    r"""
      -----BEGIN[ A-Z]{1,20}PRIVATE[ ]KEY[ A-Z]{0,10}-----
        (?=[^.]{0,200}?[A-Za-z0-9+/]{40}) (?:[\w+/=\s\\:,"']|-(?!-))++
    | \b(?: A[KS]IA[0-9A-Z]{16}\b                                # AWS
          | gh[pousr]_\w{36,} | github_pat_\w{50,} | glpat-[\w-]{20,}
          | xox[abprs]-\d[\w-]{20,}                              # Slack
          | sk-(?=[\w-]{0,50}\d)[\w-]{32,} | [sr]k_live_\w{20,}  # OpenAI, Stripe and others
          | AIza[\w-]{35}                                        # Google
          | hf_[A-Za-z]{34}\b | pypi-AgE[\w-]{50,} | npm_[A-Za-z0-9]{36}\b
          | eyJ[\w-]{10,}+\.eyJ[\w-]{10,}+\.[\w-]{20,}           # JSON Web Token
        )
    | (?<=://) [\w.%+-]{0,100}+ : [^\s/@"'<>{}$]{3,200}+ (?=@)   # the password in a URL
    """,
    re.VERBOSE | re.ASCII,
)


def _replace(pattern, replacement, text):
    return pattern.subn(lambda match: replacement + "\n" * match[0].count("\n"), text)


def remove_encoded_data(text):
    """Removes data: URLs, such as pictures, and other long runs of Base64 or hexadecimal digits."""
    return _replace(_ENCODED_DATA, "…", text)[0]


def remove_credentials(text):
    """Returns the text without private keys and access tokens, and whether it had any."""
    text, count = _replace(_CREDENTIAL, "[redacted]", text)
    return text, count > 0


def remove_invalid_characters(text):
    return CONTROL_CHARACTER.sub("", text).encode(errors="replace").decode()


def is_minified(text):
    """Whether most of the text is in long lines of ASCII with few spaces, which no person wrote."""

    def is_dense(line):
        length = len(line)
        return (
            length > 500 and line.count(" ") < 0.1 * length and len(line.encode()) < 1.25 * length
        )

    dense_length = sum(map(len, filter(is_dense, text.split("\n"))))
    return dense_length > max(2000, len(text) / 2)
