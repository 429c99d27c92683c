"""Certificates of ``https`` peers."""

import os
import re
import ssl
from pathlib import Path

#: X509_V_ERR_…: signed by itself, by a root that is not trusted, or by an issuer not found.
UNKNOWN_AUTHORITY = frozenset({18, 19, 20, 21})
#: X509_V_ERR_…: an extension is missing or wrong. Python checks these more strictly than Node.
AGAINST_RFC_5280 = frozenset(range(79, 94))
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


def certificates_of(file: str | os.PathLike[str]) -> str:
    """The certificates of a PEM file, without the remarks between them.

    :raises OSError: the file cannot be read
    :raises ValueError: it has no certificate, or a broken one
    """
    # PEM is ASCII, but the remarks may be any text.
    text = Path(file).read_text("ascii", errors="replace")
    found = "\n".join(CERTIFICATE.findall(text))
    if not found:
        raise ValueError(f"the CA file {file} has no certificate in PEM form")
    try:
        ssl.create_default_context(cadata=found)
    except (ssl.SSLError, ValueError) as error:
        raise ValueError(f"the CA file {file} has a broken certificate") from error
    return found


def reason_of(error: Exception) -> str | None:
    """Why no connection with this peer will ever be made, or None if a later one may be."""
    cause = error.args[0] if error.args else None
    if isinstance(cause, ssl.SSLCertVerificationError):
        if cause.verify_code in UNKNOWN_AUTHORITY:
            return "certificate from an unknown CA: name its file as ca_file"
        if cause.verify_code in AGAINST_RFC_5280:
            return (
                f"certificate refused: {cause.verify_message}: "
                "issue it again with the extensions in docs/access.md#tls"
            )
        return f"certificate refused: {cause.verify_message}"
    if isinstance(cause, ssl.SSLError) and cause.reason == "WRONG_VERSION_NUMBER":
        return "no TLS at this port: use http://"
    return None
