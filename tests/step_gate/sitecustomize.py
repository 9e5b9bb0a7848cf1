"""Lets tests pause the runs of a control plane that has this folder in PYTHONPATH; the steps are the real ones.

A run waits at a point while the file ``hold-POINT`` contains its question. A point is a step, after its work and before
its result is stored, or ``tool``, after a call is logged. ``hold-failure`` fails the second step.
"""

import asyncio
import contextlib
import os
from pathlib import Path
from typing import Any

from nanny_ops.control.assistant import supervisor as assistant_supervisor
from nanny_ops.control.assistant.run_state import Context, Emit, RunState
from nanny_ops.errors import RunFailed

FOLDER = Path(os.environ["STEP_GATE"])
real_advance = assistant_supervisor.advance


def is_held(point: str, state: RunState) -> bool:
    with contextlib.suppress(FileNotFoundError):
        return (FOLDER / f"hold-{point}").read_text() == state.question
    return False


async def pause(point: str, state: RunState) -> None:
    while is_held(point, state):
        (FOLDER / f"reached-{point}").touch()
        await asyncio.sleep(0.02)


async def advance(context: Context, state: RunState, emit: Emit) -> RunState:
    async def emit_and_pause(type_: str, data: dict[str, Any]) -> None:
        await emit(type_, data)
        if type_ == "tool.call":
            await pause("tool", state)

    with (FOLDER / context.run_id).open("a") as steps:
        steps.write(f"{state.next_step}\n")
    if state.next_step == "data" and is_held("failure", state):
        raise RunFailed("The test has failed this step.")
    after = await real_advance(context, state, emit_and_pause)
    await pause(str(state.next_step), state)
    return after


assistant_supervisor.advance = advance
