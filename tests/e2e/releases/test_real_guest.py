"""A guest whose service cannot start on Debian 13 gets there by the steps that the product prints."""

from pathlib import Path

import pytest

from tests.support.containers import need_real_containers
from tests.support.verdict_scenarios import play

#: Seconds; it takes a tenth of that on an idle machine.
UPGRADE = 3000
pytestmark = [pytest.mark.lxc, pytest.mark.timeout(UPGRADE + 60)]


def test_a_mail_server_keeps_its_mail_with_a_prepared_configuration_for_dovecot(tmp_path: Path) -> None:
    need_real_containers()
    row = play(tmp_path, "mail", seconds=UPGRADE)["mail"]
    log = (tmp_path / "mail.log").read_text()
    assert (row["result"], row["steps"]) == ("upgraded", ["prepared: configure_dovecot"]), f"{row}\n{log[-6000:]}"
    assert row["level"] in ("success", "warning"), row
