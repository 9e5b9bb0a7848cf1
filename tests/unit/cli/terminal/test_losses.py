"""The exit code of a command's ``--dry-run``."""

from contextvars import copy_context

import pytest

from nanny_ops.cli.terminal import losses
from nanny_ops.protocol.loss import UNKNOWN, Loss


@pytest.mark.parametrize(("code", "exit_code"), [("cluster", 0), (UNKNOWN, 1)])
def test_a_dry_run_fails_if_its_answer_is_unknown(code: str, exit_code: int) -> None:
    def dry_run() -> None:
        losses.IS_DRY_RUN.set(True)
        with losses.announced([Loss(code="uptime", text="It goes down."), Loss(code=code, text="The answer.")]):
            pytest.fail("A dry run must not act.")

    with pytest.raises(SystemExit) as ended:
        copy_context().run(dry_run)
    assert ended.value.code == exit_code
