"""A simulated node that also works on its guests."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

from nanny_ops.lab.demo.node.investigation import Investigator
from nanny_ops.lab.demo.node.simulated_node import UPDATES, SimulatedNode
from nanny_ops.machine.dispatch.perform_job import perform_job
from nanny_ops.machine.interface import verbs
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.protocol.patch import PackageChange


@dataclass
class GuestNode(SimulatedNode):
    """The jobs of guests are the real ones, and run in the node's job server; those of the node stay simulated."""

    #: None is urgent, since this demo is about the guests.
    updates: ClassVar[list[PackageChange]] = [update for update in UPDATES if not update.security]

    def perform(self, verb: Any, *, jobs_dir: Path) -> Any:
        """Execute a verb. Raises MachineError."""
        if isinstance(verb, verbs.RunStep):
            return Investigator(self.lab, self.node, ProfileStore(jobs_dir.parent)).run_step(verb)
        return super().perform(verb, jobs_dir=jobs_dir)

    def _job(self, verb: verbs.JobVerb, jobs_dir: Path) -> verbs.JobState:
        is_for_node = verb.job.vmid is None if isinstance(verb, verbs.StartJob) else verb.job_id in self._jobs
        return super()._job(verb, jobs_dir) if is_for_node else perform_job(verb, jobs_dir=jobs_dir)
