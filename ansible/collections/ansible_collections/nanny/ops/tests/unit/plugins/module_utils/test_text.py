# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Files are read as UTF-8; the refusal of another encoding names the cause."""

from __future__ import annotations

import pytest
from ansible_collections.nanny.ops.plugins.module_utils import text

SCRIPT = "#!/bin/sh\necho Grün\n"
WINDOWS = SCRIPT.replace("\n", "\r\n")


@pytest.mark.parametrize(
    "content",
    [SCRIPT.encode(), SCRIPT.encode("utf-8-sig"), WINDOWS.encode()],
)
def test_a_script_is_what_linux_runs(content):
    assert text.decode(content) == SCRIPT


def test_another_encoding_is_not_guessed():
    with pytest.raises(ValueError, match="line 2 is not UTF-8; save the file as UTF-8"):
        text.decode(SCRIPT.encode("cp1252"))


@pytest.mark.parametrize("encoding", ["UTF-16", "UTF-32"])
@pytest.mark.parametrize("read", [text.decode, text.pem])
def test_a_marked_encoding_is_named(read, encoding):
    with pytest.raises(ValueError, match="is in %s, .* save it as UTF-8" % encoding):
        read(SCRIPT.encode(encoding))


def test_a_token_file_has_a_limit(tmp_path):
    (tmp_path / "token").write_bytes(b"x" * (text.MAX_SIZE + 1))
    with pytest.raises(ValueError, match="limit of 1 MiB"):
        text.read(tmp_path / "token")


def test_what_openssl_reads_is_read_where_it_lies(tmp_path):
    plain, marked = tmp_path / "ca.pem", tmp_path / "marked.pem"
    plain.write_bytes(b"-----BEGIN CERTIFICATE-----\n")
    marked.write_bytes(b"\xef\xbb\xbf-----BEGIN CERTIFICATE-----\r\n")
    with text.readable(str(plain)) as path:
        assert path == str(plain)
    with text.readable(str(marked)) as path, open(path, "rb") as copy:
        assert copy.read() == plain.read_bytes()
    for none in (None, str(tmp_path / "none")):
        with text.readable(none) as path:
            assert path == none
