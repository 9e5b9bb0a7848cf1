"""A script may replace packages only in a guest whose patch can be undone."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import replacements
from nanny_ops.protocol.outside_state import OutsideState
from nanny_ops.protocol.patch_report import Protection
from tests.unit.machine.procedure.stage import Play


@pytest.mark.parametrize(
    ("kind", "outside", "rule"),
    [
        ("snapshot", None, "install"),
        ("backup", None, "install"),
        ("none", None, "leave"),
        ("snapshot", OutsideState(files=["/data/app.db"]), "leave"),
    ],
)
def test_the_protection_decides(tmp_path: Path, kind: str, outside: OutsideState | None, rule: str) -> None:
    context = Play(tmp_path, Plan(replace_packages=True)).context()
    context.journal.note(protection=Protection(kind=kind), outside_state=outside)
    assert replacements.options(context) == [], "its script lacks the option"
    context = replace(context, job=replace(context.job, script=replacements.MARK))
    assert replacements.options(context) == [f"--replacements={rule}"]
    assert replacements.options(replace(context, plan=Plan())) == []
