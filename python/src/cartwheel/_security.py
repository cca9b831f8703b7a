"""A client's login, and its TLS settings, which follow their files."""

import os
import ssl
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn

File = str | os.PathLike[str]


@dataclass
class Security:
    ca_file: File | None
    cert_file: File | None
    key_file: File | None
    user: str | None
    password: str = field(repr=False)

    def __post_init__(self) -> None:
        # The program may change its directory before the files are read again.
        files = (self.ca_file, self.cert_file, self.key_file if self.cert_file else None)
        self._paths = [Path(os.fsdecode(file)).absolute() if file else None for file in files]
        self._loaded: tuple[list[bytes], ssl.SSLContext] | None = None

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_loaded": None}

    def tls(self) -> ssl.SSLContext:
        """Returns the settings of the files as they are now, or of the last good ones while they are being replaced."""
        try:
            # A pipe, such as a shell's `<(...)`, can only be read once.
            contents = [path.read_bytes() for path in self._paths if path and path.is_file()]
            if self._loaded is None or self._loaded[0] != contents:
                self._loaded = contents, self._load()
        except (OSError, ValueError):
            if self._loaded is None:
                raise
        return self._loaded[1]

    def _load(self) -> ssl.SSLContext:
        authority, certificate, key = self._paths

        def refuse_password() -> NoReturn:
            raise ValueError(f"the key in {key or certificate} is encrypted; decrypt it with `openssl pkey`")

        tls = ssl.create_default_context(cafile=authority)
        if certificate:
            tls.load_cert_chain(certificate, key, refuse_password)
        return tls
