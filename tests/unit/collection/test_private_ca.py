"""Whoever speaks with a control plane takes a private CA without keyUsage, also where Python is strict."""

import ssl
from collections.abc import Callable
from pathlib import Path

import pytest
import trustme
from ansible_collections.nanny.ops.plugins.module_utils import control_plane
from ansible_collections.nanny.ops.plugins.module_utils.text import readable

from nanny_ops.agent import client
from nanny_ops.cli.operator.support import trusted_ca
from tests.fakes.strict_python import be_strict
from tests.support.saved_file import SAVES


@pytest.mark.parametrize("save", ["linux", "mark", "windows", "notepad"])
def test_a_ca_file_counts_as_editors_save_it(source: object, tmp_path: Path, save: str) -> None:
    text = trustme.CA().cert_pem.bytes().decode()
    file = tmp_path / "ca.pem"
    file.write_bytes(SAVES[save](text))
    with readable(str(file)) as path:
        found = [control_plane.make_context(cafile=path), source.make_context(str(file))]  # type: ignore[attr-defined]
    for context in found:
        assert context.get_ca_certs(binary_form=True) == [ssl.PEM_cert_to_DER_cert(text)]


@pytest.mark.parametrize("make", [client.make_tls_context, trusted_ca.context, control_plane.make_context, None])
def test_a_private_ca_may_lack_key_usage(
    make: Callable[[], ssl.SSLContext] | None, source: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    be_strict(monkeypatch)
    assert ssl.create_default_context().verify_flags & ssl.VERIFY_X509_STRICT
    context = make() if make else source.make_context(None)  # type: ignore[attr-defined]
    assert not context.verify_flags & ssl.VERIFY_X509_STRICT
    assert (context.verify_mode, context.check_hostname) == (ssl.CERT_REQUIRED, True)


@pytest.mark.parametrize(
    "save",
    [ssl.PEM_cert_to_DER_cert, SAVES["old mac"], lambda text: SAVES["notepad"](f"subject=CN=Example\n{text}")],
    ids=["der", "old mac", "with a heading"],
)
def test_an_exported_ca_file_is_read(source: object, tmp_path: Path, save: Callable[[str], bytes]) -> None:
    text = trustme.CA(key_type=trustme.KeyType.RSA).cert_pem.bytes().decode()
    file = tmp_path / "ca.cer"
    file.write_bytes(save(text))
    with readable(str(file)) as path:
        found = [control_plane.make_context(cafile=path), source.make_context(str(file))]  # type: ignore[attr-defined]
    for context in found:
        assert context.get_ca_certs(binary_form=True) == [ssl.PEM_cert_to_DER_cert(text)]


@pytest.mark.parametrize("content", [b"", "no certificate".encode("utf-16"), None])
def test_an_unusable_ca_file_is_named(source: object, tmp_path: Path, content: bytes | None) -> None:
    file = tmp_path / "ca.pem"
    if content is not None:
        file.write_bytes(content)
    said = (
        r"The CA file .*ca\.pem cannot be used: " + ("the text is in UTF-16" if content else "") + ".*Set 'ca_file' to"
    )
    with pytest.raises(ValueError, match=said):
        source.make_context(str(file))  # type: ignore[attr-defined]
    with pytest.raises(control_plane.ControlPlaneError, match=said):
        control_plane.ControlPlane("https://127.0.0.1:1", "token", ca_file=str(file), tries=1).raw("GET", "/health")
