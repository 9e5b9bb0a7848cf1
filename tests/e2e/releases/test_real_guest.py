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
    trial = play(tmp_path, "mail", seconds=UPGRADE)["mail"]
    log = (tmp_path / "mail/guest.log").read_text()
    expected = ("upgraded", ["prepared: configure_dovecot"])
    assert (trial.result, trial.steps) == expected, f"{trial.note}\n{log[-6000:]}"
    assert trial.level in ("success", "warning"), trial.note
