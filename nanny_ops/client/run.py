"""Client methods for questions to the assistant."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Literal

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.client.watch import WatchCalls
from nanny_ops.errors import RunFailed

if TYPE_CHECKING:
    from nanny_ops.protocol import run as wire
else:
    wire = LazyModule("nanny_ops.protocol.run")

PATH = "/api/agent"


class RunCalls(Calls, WatchCalls):
    """What :class:`nanny_ops.client.Client` can ask the assistant."""

    def ask(self, question: str, thread_id: str = "", references: Sequence[str] = ()) -> wire.AgentAnswer:
        """Return the answer to a question, also across a restart. Raises as :meth:`start_run` and :meth:`answer`."""
        return self.answer(self.start_run(question, thread_id, references))

    def start_run(self, question: str, thread_id: str = "", references: Sequence[str] = ()) -> wire.RunProgress:
        """Send a question, by default in a new thread. Raises BadRequest, NotFound, Forbidden, Conflict."""
        body = {"query": question, "thread_id": thread_id, "references": list(references)}
        headers = {"Idempotency-Key": str(uuid.uuid4())}
        response = self._send("POST", f"{PATH}/run_agent", body=body, headers=headers, repeatable=True)
        return self._record(wire.RunProgress, self._json(response))

    def run_events(
        self, run_id: str, lost: Callable[[str, float], None] = lambda _why, _seconds: None
    ) -> Iterator[wire.RunLogEntry]:
        """Yield the events of a run from its start to its end, each once. Takes and raises as :meth:`watch`."""
        for _, data in self._follow(f"{PATH}/{segment(run_id)}/events", lost):
            if data:
                yield self._record(wire.RunLogEntry, data)
                if data["type"] in wire.TERMINAL:
                    return

    def answer(self, run: wire.RunProgress, events: Iterator[wire.RunLogEntry] | None = None) -> wire.AgentAnswer:
        """Wait for the answer of a run, or take it from its ``events``. Raises RunFailed, also if it is cancelled."""
        ids = {"run_id": run.run_id, "thread_id": run.thread_id}
        last = {event.type: event.data for event in events or self.run_events(run.run_id)}
        if final := last.get(wire.FINAL):
            values = {**final["metadata"], **ids, "response": final["content"], "status": "success"}
            return self._record(wire.AgentAnswer, values)
        raise RunFailed(last.get(wire.FAILED, {}).get("content", "The run was cancelled."), **ids)

    def run_status(self, run_id: str) -> wire.RunProgress:
        """Show the progress of a run, with its pending actions. Raises NotFound."""
        return self._record(wire.RunProgress, self._object("GET", f"{PATH}/{segment(run_id)}/status"))

    def run_state(self, run_id: str) -> wire.AgentState:
        """Show the result of each step of a run. Raises NotFound."""
        return self._record(wire.RunDetail, self._object("GET", f"{PATH}/{segment(run_id)}/state")).state

    def stop_run(self, run_id: str) -> wire.RunProgress:
        """Cancel a run, or deny all its pending actions. Raises NotFound, and Conflict if it has ended."""
        return self._record(wire.RunProgress, self._object("POST", f"{PATH}/{segment(run_id)}/cancel"))

    def decide_actions(
        self, run_id: str, action_ids: Sequence[str], decision: Literal["approve", "deny"], reason: str = ""
    ) -> wire.DecisionAnswer:
        """Approve or deny pending actions of a run. Raises NotFound, Forbidden, Conflict."""
        body = {"action_ids": list(action_ids), "decision": decision, "reason": reason}
        response = self._send("POST", f"{PATH}/{segment(run_id)}/approve", body=body)
        return self._record(wire.DecisionAnswer, self._json(response))
