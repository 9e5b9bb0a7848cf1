"""Makes Ansible's programs and modules start with less CPU; Python imports this file from ``PYTHONPATH``.

A module arrives as a zip file of sources, and Python compiles each of them twice at every start. Here the bytecode is
kept in ``ZIP_BYTECODE`` under the hash of its source, so that it cannot be stale.
"""

import atexit
import gc
import hashlib
import marshal
import os
import sys
import zipimport
from pathlib import Path
from types import CodeType

_compile = zipimport._compile_source


def _compile_once(path: str, source: bytes) -> CodeType:
    name = path.rpartition(".zip/")[2]
    file = Path(os.environ["ZIP_BYTECODE"], hashlib.sha256(name.encode() + source).hexdigest())
    if not file.exists():
        growing = file.with_suffix(f".{os.getpid()}")
        growing.write_bytes(marshal.dumps(_compile(name, source)))
        growing.replace(file)
    code: CodeType = marshal.loads(file.read_bytes())
    return code


zipimport._compile_source = _compile_once
# Ansible imports these at each start if they are installed, for a way to connect and for Kerberos; neither is used.
sys.modules.update(dict.fromkeys(["paramiko", "cryptography.x509"]))
gc.set_threshold(100_000, 20, 20)
atexit.register(gc.freeze)  # spares the passes at the exit
