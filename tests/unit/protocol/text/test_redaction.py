"""Secrets in outputs become stars of the same length, however the text is cut; what is none stays."""

import io
import random
import string
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.protocol.text.redaction import SIGNS, Redactor, masked, masked_piece, masked_text

SECRETS = [
    b"Get:1 https://deploy:hunter2@repo.example.com/debian stable",
    b"password=hunter2",
    b'{"api_key": "hunter2", "a": 1}',
    b"DB_PASSWORD = 'hunter2'",
    b"token: hunter2",
    b"db/passwd: hunter2",
    b"Authorization: Bearer hunter2",
    b"PVEAPIToken=root@pam!x=hunter2",
    b"app:hunter2@tcp(db:3306)/shop --password hunter2 DB_PASS=hunter2",
    b"https://api.telegram.org/bot123456789:hunter2/sendMessage",
    b'Post "https://discord.com/api/webhooks/112233445566778899/hunter2": EOF',
    b"GET /maps?key=hunter2&zoom=3",
    b'{"msg": "{\\"password\\":\\"hunter2\\"}"}',
    b"a line that was cut in postgres://app:hunter2",
]
FORMS = [
    *(line.decode().replace("{", "{{").replace("}", "}}").replace("hunter2", "{0}") for line in SECRETS[:-1]),
    "mysql -u root -p{} shop", "sk-{}", "app --db-password {}", "app\0--token\0{}", "SECRET_KEY={}", "MYSQL_PWD={}",
    "ALTER ROLE a PASSWORD '{}'", "root:$6${}:19000", "eyJhbGciOiJI.{}.c2ln", "redis-cli -h a -a {}", "ghp_{}",
    "sshpass -p {} ssh a", "curl -u me:{} a", "PrivateKey = {}", '"password": "two {}"', "      DB_PASS: {}",
    "  APP_KEY: base64:{}", 'define("DB_PASSWORD", "{}");', "define( 'AUTH_KEY', 'a {}' );", "<ApiKey>{}</ApiKey>",
    "app:a/b:{}@unix(/run/db.sock)/shop", "app:{}@/shop", "redis://:p@{}@db", "password=a,b;{}", "requirepass {}",
    '["--password", "{}"]', "https://hooks.slack.com/services/T01/B02/{}", "token is Bearer {}",
    "-----BEGIN RSA PRIVATE" + " KEY-----\n{}",
    "-----BEGIN PRIVATE" + " KEY-----\napp[7]: {}\n-----END PRIVATE KEY-----",
]  # fmt: skip
WORDS = [
    "Jan 10 05:36:36",
    "app[712]:",
    "fatal:",
    "cannot connect",
    "openssl=3.0.11-1",
    "Gr\u00f6\u00dfe",
    "\u0130",
    "(1)",
]


@pytest.mark.parametrize("line", SECRETS)
def test_secrets_are_masked_with_asterisks(line: bytes) -> None:
    assert masked(line) == line.replace(b"hunter2", b"*******")


def test_our_own_tokens_are_known_by_their_beginning() -> None:
    assert masked(b"use nsk_" + b"a" * 32 + b" now") == b"use " + b"*" * 36 + b" now"


@pytest.mark.parametrize(
    "line",
    [
        b"Setting up libsecret-1-0:amd64 (0.20.5-3) ...",
        b'[{"name":"libpam-passwd:amd64","version":"1"},{"name":"python3-token","version":"2"}]',
        b"Get:1 http://deb.debian.org:80/debian bookworm InRelease [151 kB]",
        b"cat: /etc/passwd: Permission denied",
        b"10:30:11 at user@host",
        b"passwd=1:4.13+dfsg1-1 base-passwd=3.6.1 pass=1.7.4-6",
        b"ann : TTY=pts/0 ; PWD=/mnt/data ; USER=root ; COMMAND=/bin/ls",
        b"Access denied for user 'app'@'localhost' (using password: YES)",
        b"error: --password is required; cannot read ssl_key=/etc/ssl/a.key",
        b"Bearer authentication failed for sk-ecdsa-sha2-nistp256@openssh.com on sk-bratislava-web-01",
        b"NO_PUBKEY 648ACFD622F3D138 from tcp://db:3306",
        b"docker://nginx:1.27@sha256:0a1b find /var/lib/mysql -print",
        b"LoadCredential=\nPassword: \nnext",
    ],
)
def test_lines_without_secrets_are_not_masked(line: bytes) -> None:
    assert masked(line) == line


@given(st.lists(st.sampled_from([*SECRETS, b"plain", b"x" * 5000]), max_size=6), st.data())
def test_pieces_cut_anywhere_hide_the_same(lines: list[bytes], data: st.DataObject) -> None:
    text = b"\n".join(lines)
    cuts = sorted(data.draw(st.lists(st.integers(0, len(text)), max_size=5)))
    redactor, found = Redactor(), b""
    for start, end in zip([0, *cuts], [*cuts, len(text)], strict=True):
        found += redactor.feed(text[start:end])
    found += redactor.flush()
    assert len(found) == len(text)
    assert b"hunter2" not in found


@pytest.mark.parametrize("form", FORMS)
def test_a_secret_is_masked_in_any_line_and_the_words_around_it_stay(form: str) -> None:
    chance = random.Random(form)
    for _ in range(20):
        secret = "Z7" + "".join(chance.choices(string.ascii_letters + string.digits, k=chance.randint(16, 60)))
        before, after = (" ".join(chance.choices(WORDS, k=chance.randint(0, 6))) for _ in range(2))
        line = f"{before} {form.format(secret)} ; {after}"
        hidden = masked_text(line)
        assert not any(secret[start : start + 6] in hidden for start in range(len(secret) - 5)), line
        assert (len(hidden), hidden[: len(before)], hidden.endswith(after)) == (len(line), before, True)
        assert masked_text(hidden) == hidden
        raw, size = line.encode(), chance.randint(20, 50)
        pieces = [masked_piece(io.BytesIO(raw), offset, size) for offset in range(0, len(raw), size)]
        assert b"".join(pieces) == hidden.encode()


def test_the_beginnings_of_secrets_without_an_end_take_linear_time() -> None:
    marks = " ".join(mark for words, _, _ in SIGNS for mark in words)
    beginnings = {form[: form.index("{")] + end for form in FORMS for end in ("", "a")} | {"a:", "-", " ", "\\"}
    for beginning in sorted(beginnings - {""}):
        text, start = marks + " " + beginning * (50_000 // len(beginning)), time.process_time()
        masked_text(text)
        assert time.process_time() - start < 1, beginning  # a quadratic pattern needs several seconds
