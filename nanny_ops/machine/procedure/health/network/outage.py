"""Tell a target's own failure from the outage of a machine that it uses.

Other machines are tried only when something is wrong, and only those that the target has used itself.
"""

from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_address

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health.finding import Finding, starting
from nanny_ops.machine.procedure.health.network_reading import DNS, SUBJECTS, Network, Peer
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.dependency import is_service_port
from nanny_ops.protocol.patch_report import LATENT

#: A target with more servers is a proxy or a monitor, and one of those is always down.
MAX_SERVERS = 6
#: The kinds of findings that show a failure of any service behind them.
SYMPTOMS = ("page", "answer", "check")


def with_tries(target: Target, before: Sample, seen: Sample, findings: Sequence[Finding]) -> Sample:
    """Return a look with the answers of other machines; ``findings`` are those of the look before it."""
    old, now = before.network, seen.network
    tries: list[tuple[str, str]] = []
    if old.resolvers and now.resolvers and set(old.resolvers).isdisjoint(now.resolvers):
        tries += [(server, DNS) for server in (*now.resolvers[:6], *old.resolvers[:3])]
    if any(finding.change.lost or finding.change.item.kind == "server" for finding in findings):
        connected = {(peer.address, peer.port) for peer in now.outbound if peer.is_open}
        tries += [(one.address, str(one.port)) for one in _servers(old) if (one.address, one.port) not in connected]
    if not tries:
        return seen
    words = [word for pair in dict.fromkeys(tries) for word in pair]
    (answer,) = target_query.run_queries(target, [shell.query("network/reach", *words, seconds=75, max_output=2000)])
    rows = [row for row in answer.output.splitlines() if row.startswith("net\treach\t")]
    return replace(seen, rows=[*seen.rows, *rows])


def excuse(findings: list[Finding], before: Network, now: Network) -> list[Finding]:
    """Replace the losses that a server's outage explains by the wait for that server, which never rolls back."""
    down = [peer for peer in _servers(before) if now.reached.get((peer.address, str(peer.port))) is False]
    if not down or any(one.change.lost and one.change.item.kind in SUBJECTS for one in findings):
        return findings
    owners = {peer.owner for peer in down if peer.owner}
    lost = [one for one in findings if one.change.lost and one.change.how not in LATENT]
    explained = [one for one in lost if one.unit in owners or one.change.item.kind in SYMPTOMS]
    if not explained:
        return findings
    server = Item("server", f"its server {down[0].address}", "")
    wait = starting(server, f"accepts no connection on port {down[0].port}, and {explained[0].change.text}")
    return [wait, *(one for one in findings if one not in explained)]


def _servers(network: Network) -> list[Peer]:
    peers = [peer for peer in network.outbound if is_service_port(peer.port) and ip_address(peer.address).is_private]
    return peers if len({(peer.address, peer.port) for peer in peers}) <= MAX_SERVERS else []
