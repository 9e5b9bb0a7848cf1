"""The URL of a mail account, as Apprise reads it. Nothing is contacted."""

from dataclasses import replace

import pytest

from nanny_ops.control.notifications.apprise_process import load
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.logic.mail_account import MailAccount, from_url

ACCOUNT = MailAccount(recipients="ops@example.com", server="smtp.example.com")
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")  # imported by Apprise


@pytest.mark.parametrize(
    ("server", "security", "expected"),
    [
        (" smtp.example.com ", "", ("smtp.example.com", 587, "starttls")),
        ("smtp.example.com:465", "", ("smtp.example.com", 465, "ssl")),
        ("smtp.example.com:25", "", ("smtp.example.com", 25, "starttls")),
        ("relay", "None", ("relay", 25, "insecure")),
        ("localhost", "", ("localhost", 25, "insecure")),
        ("[::1]:2525", "", ("::1", 2525, "insecure")),
    ],
)
def test_only_this_machine_gets_mail_without_encryption_by_default(
    server: str, security: str, expected: tuple[str, int, str]
) -> None:
    plugin = load(replace(ACCOUNT, server=server, security=security).to_url())
    assert (plugin.smtp_host, plugin.port, plugin.secure_mode) == expected


@pytest.mark.parametrize(("sender", "expected"), [("", "new@example.com"), ("pve@example.com", "pve@example.com")])
def test_only_a_chosen_sender_outlasts_a_change_of_the_recipient(sender: str, expected: str) -> None:
    stored = from_url(replace(ACCOUNT, sender=sender).to_url())
    assert load(replace(stored, recipients="new@example.com").to_url()).from_addr[1] == expected


def test_special_characters_need_no_encoding() -> None:
    account = replace(
        ACCOUNT, recipients="a+pve@example.com; b@example.org", user="me+x@example.com", password="p@ss: /?#&%41+w"
    )
    plugin = load(url := account.to_url())
    assert (plugin.user, plugin.password, plugin.from_addr[1]) == (account.user, account.password, account.user)
    assert [address for _, address in plugin.targets] == ["a+pve@example.com", "b@example.org"]
    assert from_url(url).password == account.password
    assert from_url(f"{url}&cc=c@example.com") is None


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"recipients": " "}, "recipients"),
        ({"recipients": "a@example.com\r\nBcc: b"}, "recipients"),
        ({"server": "https://smtp.example.com"}, "server"),
        ({"server": "smtp.example.com:99999"}, "server"),
        ({"user": "me"}, "password"),
        ({"password": "hunter2"}, "user"),
        ({"security": "maybe"}, "security"),
    ],
)
def test_a_mistake_names_its_field(change: dict[str, str], field: str) -> None:
    with pytest.raises(ValidationFailed, match=f"^{field}: "):
        replace(ACCOUNT, **change).to_url()
