"""Put what was found on another machine into the diagnosis of the machine that cannot reach it."""

from dataclasses import replace

from nanny_ops.protocol.diagnosis import Cause, Diagnosis, Peer, PlanStep
from nanny_ops.protocol.logic.opinion import sentence
from nanny_ops.protocol.logic.timeline import plan_of, with_timeline

STOPPED = "peer-stopped"
#: Causes, or else leads, that are taken over from each machine; its own investigation has the rest.
MAX_TAKEN = 2


def stopped(peer: Peer) -> Diagnosis:
    """Return the diagnosis of a guest that does not run."""
    cause = Cause(
        rule=STOPPED,
        title="The guest is stopped",
        confidence="High",
        evidence=[f"It is the machine at {peer.endpoint}, and Proxmox VE reports that it does not run"],
        plan=[PlanStep(text="Start the guest, unless it was stopped on purpose.")],
    )
    return Diagnosis(root_cause="", resolution_plan="", confidence=cause.confidence, causes=[cause])


def located(found: Diagnosis, peer: Peer) -> Diagnosis:
    """Return the first findings of another machine with its name.

    They lose their actions, since an approval would run those on the target of the first investigation.
    """

    def named(cause: Cause) -> Cause:
        plan = [PlanStep(text=f"On {peer.name}: {step.text}", is_aside=step.is_aside) for step in cause.plan]
        return replace(cause, title=f"On {peer.name}: {cause.title}", plan=plan, machine=peer.name)

    leads = [] if found.causes else found.leads
    return replace(found, causes=list(map(named, found.causes[:MAX_TAKEN])), leads=list(map(named, leads[:MAX_TAKEN])))


def merged(diagnosis: Diagnosis, effect: Cause, found: Diagnosis) -> Diagnosis:
    """Return a diagnosis with another machine's causes before their ``effect``, the failed connection to it.

    If that is only a lead, so is all that explains it.
    """
    if effect not in diagnosis.causes:
        place, taken = diagnosis.leads.index(effect), [replace(cause, confidence="Low") for cause in found.causes]
        return replace(diagnosis, leads=[*diagnosis.leads[:place], *taken, *found.leads, *diagnosis.leads[place:]])
    place = diagnosis.causes.index(effect)
    causes = [*diagnosis.causes[:place], *found.causes, *diagnosis.causes[place:]]
    diagnosis = replace(diagnosis, causes=causes, leads=[*found.leads, *diagnosis.leads])
    if not found.causes:
        return diagnosis
    first = found.causes[0]
    if place:
        return replace(diagnosis, root_cause=f"{diagnosis.root_cause} Also: {sentence(first.title)}")
    return replace(
        diagnosis,
        root_cause=f"{sentence(first.title)} Effect: {diagnosis.root_cause}",
        resolution_plan="\n".join([*(step.text for step in first.plan), diagnosis.resolution_plan]),
        confidence=first.confidence,
    )


def with_peers(diagnosis: Diagnosis, peers: list[Peer]) -> Diagnosis:
    """Return a diagnosis with its other machines, which also end the plan for programs that print only that."""
    if not peers:
        return diagnosis
    plan = "\n".join([plan_of(diagnosis), *(peer.describe() for peer in peers)])
    return with_timeline(replace(diagnosis, peers=peers, resolution_plan=plan), [])
