"""Which paths are accepted as written."""

import pytest

from nanny_ops.diagnosis.catalogue import parse
from nanny_ops.errors import CommandRefused
from tests.support.steps import NODE


def test_a_secret_can_be_listed_but_not_read() -> None:
    assert parse("ls -l //etc/./shadow", NODE).to_shell() == "ls -l /etc/shadow"
    with pytest.raises(CommandRefused, match="may hold secrets"):
        parse("cat //etc/./shadow", NODE)


def test_data_of_applications_is_not_read() -> None:
    with pytest.raises(CommandRefused, match="nanny-agent allow"):
        parse("cat /srv/shop/customers.csv", NODE)
