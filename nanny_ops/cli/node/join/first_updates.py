"""The end of a join: wait until the agents are healthy and have checked their guests, and show the result."""

import time
from collections.abc import Callable, Collection, Iterator

from nanny_ops.protocol.agents.join import FirstCheck, JoinedAgent, JoinProgress
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.plural import at_least, counted

#: Seconds between two requests.
PAUSE = 2.0
#: Seconds that the agents get for their first reports, whatever the time for updates; earlier problems last until then.
FIRST_REPORT = 120.0


def follow(
    ask: Callable[[], JoinProgress],
    find_faults: Callable[[JoinProgress], Collection[str]],
    seconds: float,
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> bool:
    """Print each check as it ends, for ``seconds`` at most; return whether the agents are healthy.

    ``find_faults`` returns what keeps the agents that have joined from being healthy.
    """
    began, shown = clock(), set[tuple[str, int | None]]()
    print("\nWaiting for the first reports and updates. Ctrl-C only stops waiting.", flush=True)
    while True:
        found = ask()
        faults = find_faults(found)
        waiting = sum(check.state == "waiting" for check in found.checks)
        is_over = clock() - began >= (FIRST_REPORT if faults else seconds) or not (faults or waiting)
        # Before all agents have reported, the guests of the others would be listed as having none.
        for check in found.checks if is_over or not faults else ():
            if check.state != "waiting" and (check.name, check.vmid) not in shown:
                shown.add((check.name, check.vmid))
                print(describe(check), flush=True)
        if is_over:
            break
        sleep(PAUSE)
    if waiting and not faults:
        print(f"{counted(waiting, 'more update check is', 'more update checks are')} pending; see the console.")
    print(*faults, sep="\n", end="\n" if faults else "")
    return not faults


def faults_of(found: JoinProgress, agent_id: str, nodes: Collection[str], *, minor: bool = True) -> list[str]:
    """Say what is wrong with this machine's agent and with those of the nodes that have joined.

    Without ``minor``, unknown details do not count.
    """
    ours = [agent for agent in found.agents if agent.agent_id == agent_id or agent.node in nodes]
    lines = [plain(f"{agent.hostname}: {fault}") for agent in ours for fault in _faults(agent, minor=minor)]
    silent = sorted(set(nodes) - {agent.node for agent in ours})
    return lines or [f"{node}: Its agent has not reported it; run 'nanny-agent status' there." for node in silent]


def _faults(agent: JoinedAgent, *, minor: bool) -> Iterator[str]:
    if agent.duplicate_identity:
        yield "Its agent waits for your decision; 'nanny-ops agent list' and its page in the console say which."
    if agent.health_status != "healthy" or not agent.settled:
        yield "Its agent has not reported; run 'nanny-agent status' there."
    for problem in agent.problems:
        if minor or not problem.minor:
            yield f"{problem.text} {problem.advice}"


def describe(check: FirstCheck) -> str:
    """Return the line of a host or guest."""
    if check.state == "pending" and not check.pending and check.why:
        result = check.why
    elif check.state == "pending":
        result = counted(check.pending or 0, "update")
        if check.security:
            result += f", {at_least(check.security, check.unrated)} for security"
    else:
        result = "up to date" if check.state == "up_to_date" else f"unknown: {check.why}"
    return plain(f"  {check.vmid or 'host':<6}{check.name:<23} {check.node:<11} {result}")
