"""The orders that get no clone; test_steps.py has the guests that get none."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.rehearsal import admission
from nanny_ops.protocol.application import ImagePlan
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize("change", [{"guest": "qemu"}, {"images": ImagePlan(update=True)}])
def test_neither_a_machine_nor_an_update_of_images_is_rehearsed(tmp_path: Path, change: dict) -> None:
    context = Play(tmp_path).context()
    context.job = replace(context.job, script=admission.SCRIPT_MARK, images=ImagePlan())
    admission.check_order(context)
    context.job = replace(context.job, **change)
    with pytest.raises(StepFailed, match="not rehearsed"):
        admission.check_order(context)
