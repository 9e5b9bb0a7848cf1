"""Orders that run as a job on the machine: started once, followed, reported and deleted, whatever their kind."""

import logging
from abc import ABC, abstractmethod
from dataclasses import replace
from typing import Any, ClassVar, Generic, Literal, TypeVar
from urllib.parse import quote

from nanny_ops.agent.context import Context
from nanny_ops.agent.order import Finding, Order, OrderSession, Refused, State, check_not_started, convert_record
from nanny_ops.agent.output import OutputFeed
from nanny_ops.errors import DiskFull, MachineError, ValidationFailed, VerbRefused
from nanny_ops.machine.interface.verbs import CancelJob, DecideJob, DeleteJob, GetJob, Job, JobPhase, JobState, StartJob
from nanny_ops.machine.trust.policy import HOST, READINESS
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.operation import Kind, Outcome, parse_vmid

log = logging.getLogger(__name__)
#: Seconds between two requests for a job's state.
POLL = 1.0
#: Seconds past a job's time limit after which the agent assumes that its supervisor has failed.
GRACE = 900
#: Polls after which a job that has not started is abandoned, to be started again.
START_POLLS = 30
#: Polls between two questions for the decision on a job that waits for a repair.
DECISION_POLLS = 5
LOST = "The job was interrupted, for example by a restart of the machine; it was not run again."
NOTHING_LEFT = "The job was started, and nothing on this machine shows how it ended."

_FINAL_PHASES = frozenset({JobPhase.DONE, JobPhase.LOST, JobPhase.ABSENT})
R = TypeVar("R")


class JobOperation(ABC, Generic[R]):
    """One kind of order; a subclass says what its job is and how its result is reported."""

    kind: ClassVar[Kind]
    acknowledged: ClassVar[bool] = True
    #: The order's record type, and the path to which its result is sent.
    record: type[R]
    result_path: ClassVar[str]
    #: Whether another machine with the same identity may still be running a started order that left no trace here.
    may_run_elsewhere: ClassVar[bool] = False

    def __init__(self, context: Context) -> None:
        """Store the context."""
        self._client, self._machine, self._policy = context.client, context.machine, context.policy
        self._now, self._sleep = context.now, context.sleep

    @abstractmethod
    async def prepare(self, order: Order) -> Job:
        """Return the job of an order, without its claim. Raises Refused, Unreachable."""

    @abstractmethod
    def result(self, order: Order, finding: Finding) -> Any:
        """Return the body that reports the result of an order."""

    def amend(self, job: Job, order: Order) -> Job:
        """Return the job with the changes that the control plane made to the order when granting the start."""
        del order
        return job

    def extra_seconds(self, record: R) -> int:
        """Return the seconds that a job may take beyond its time limit."""
        del record
        return 0

    def check_policy(self, order: Order) -> None:
        """Check that the owner's policy allows the order now. Raises Refused."""
        forbidden = self._policy.refuses_operation(self.kind, self.target(order))
        if forbidden := forbidden or self._policy.refuses_time(self._now(), dry_run=self.kind == READINESS):
            raise Refused(Outcome.REFUSED, forbidden)

    def target(self, order: Order) -> str:
        """Return the target; only one order runs on a target at a time. Raises Refused."""
        vmid = vmid_of(order)
        return HOST if vmid is None else str(vmid)

    async def execute(self, order: Order, session: OrderSession) -> Finding:
        """Run the job once, or reattach to it after a restart.

        Raises Refused, Withdrawn, Deferred, Unreachable, MachineError.
        """
        state = await self._machine.do(GetJob(job_id=order.id))
        if state.claim and not session.order.claim:  # started here before the spool was lost
            session.adopt(state.claim)
        if state.phase in {JobPhase.ABSENT, JobPhase.READY}:
            if state.phase is JobPhase.ABSENT:
                await check_not_started(order, session, NOTHING_LEFT, may_run=self.may_run_elsewhere)
            await session.look_for_guest()  # first: this node has no say about the guest of another
            self.check_policy(order)
            job = await self.prepare(order)
            await session.begin()
            self.check_policy(order)  # the request may have taken minutes
            state = await self._start(replace(self.amend(job, session.order), claim=session.order.claim))
        if order.state is not State.STARTED:
            session.started()
        async with session.held():
            return await self._follow(order, state, session)

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Report the result. Raises Rejected, Unreachable."""
        path = self.result_path.format(id=quote(order.id, safe=""))
        await self._client.request("POST", path, body=self.result(order, finding))

    async def clean_up(self, order_id: str) -> None:
        """Remove the job's files. Raises MachineError."""
        await self._machine.do(DeleteJob(job_id=order_id))

    async def _start(self, job: Job) -> JobState:
        try:
            return await self._machine.do(StartJob(job=job))
        except MachineError as error:
            state = await self._machine.do(GetJob(job_id=job.job_id))
            if state.phase is not JobPhase.ABSENT:
                return state
            raise Refused(outcome_of(error), error.message) from error

    async def _follow(self, order: Order, state: JobState, session: OrderSession) -> Finding:
        record = convert_record(order, self.record)
        feed, cancelling, wait = OutputFeed(self._client, order.id), False, None
        limit = max(0, int(order.record.get("timeout_seconds") or 0)) + self.extra_seconds(record) + GRACE
        for attempt in range(int(limit / POLL)):
            if state.phase in _FINAL_PHASES:
                return _finding(state)
            if state.phase is JobPhase.READY and attempt > START_POLLS:
                raise MachineError("The job was prepared but did not start.")
            if not cancelling and session.cancelled.is_set():
                cancelling = True
                log.info("event=cancel operation=%s", order.id)
                await self._machine.do(CancelJob(job_id=order.id))
            if state.repair_wait or any(step.name == WATCH for step in state.steps):
                session.watching.set()
            await feed.push(state.stdout_path, state.stderr_path, state.steps)
            if state.repair_wait != wait or (wait and attempt % DECISION_POLLS == 0):
                wait = state.repair_wait
                if decision := await session.ask_decision(wait):
                    await self._machine.do(DecideJob(job_id=order.id, decision=decision))
            await session.remark(state.remark)
            await self._sleep(POLL)
            state = await self._machine.do(GetJob(job_id=order.id))
        return Finding(outcome=Outcome.UNKNOWN, reason="The job did not end in time and could not be stopped.")


def vmid_of(order: Order) -> int | None:
    """Return the order's guest, or None for the host. Raises Refused if it names two."""
    lxc_id, vmid, target = (str(order.record.get(name) or "") for name in ("lxc_id", "vmid", "target"))
    try:
        by_lxc, by_vmid = parse_vmid(lxc_id), parse_vmid(vmid)
    except ValidationFailed as error:
        raise Refused(Outcome.REFUSED, error.message) from error
    found = by_vmid if by_lxc is None else by_lxc
    expected = (HOST,) if found is None else (f"lxc:{found}", f"qemu:{found}")
    if by_vmid not in (None, found) or (target and target not in expected):
        raise Refused(Outcome.REFUSED, f"The task names two targets: {lxc_id or target} and {vmid or HOST}.")
    return found


def guest_of(order: Order) -> Literal["lxc", "qemu"]:
    """Return the type of the order's guest."""
    return "qemu" if str(order.record.get("target", "")).startswith("qemu:") else "lxc"


def outcome_of(error: MachineError) -> Outcome:
    """Return the outcome of a job that did not start; a refusal has its own outcome."""
    if isinstance(error, VerbRefused):
        outcome = error.details.get("outcome")
        return Outcome(outcome) if outcome in set(Outcome) else Outcome.REFUSED
    return Outcome.DISK_FULL if isinstance(error, DiskFull) else Outcome.AGENT_ERROR


def _finding(state: JobState) -> Finding:
    paths: dict[str, Any] = {"stdout_path": state.stdout_path, "stderr_path": state.stderr_path}
    result = state.result
    if state.phase is not JobPhase.DONE or result is None:
        removals = result.removals if result else []
        return Finding(outcome=Outcome.UNKNOWN, reason=LOST, removals=removals, **paths)
    values: dict[str, Any] = {name: value for name, value in vars(result).items() if name != "duration_ms"}
    values["outcome"] = Outcome(result.outcome) if result.outcome in set(Outcome) else Outcome.AGENT_ERROR
    return Finding(**values, duration=result.duration_ms, **paths)
