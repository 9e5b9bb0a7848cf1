"""Get an order's script, from the control plane or the agent's package, and verify that it may run."""

import hashlib
import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from urllib.parse import quote

from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.order import Refused
from nanny_ops.agent.trust import Trust
from nanny_ops.errors import ForeignHost, Rejected, TooLarge
from nanny_ops.machine.interface.verbs import KeySignature, ScriptJob
from nanny_ops.machine.trust import check_probe, downgrade, shipped_script
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.offline_schedule import OfflineScript
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import ScriptDigest


@dataclass(frozen=True, kw_only=True)
class Script:
    """A verified script; it has no signatures if this machine requires none."""

    id: str
    content: bytes
    sha256: str
    signatures: list[KeySignature] = field(default_factory=list)


@dataclass(frozen=True)
class Scripts:
    """Fetches scripts from the control plane and verifies them."""

    client: ApiClient
    trust: Trust
    policy: Policy
    #: Scripts that need not be fetched; they are verified like the others.
    kept: Mapping[str, OfflineScript] = field(default_factory=dict)

    async def fetch(self, script_id: str, script_url: str, *, mode: str, target: str) -> Script:
        """Return a script that may run on a target. Raises Refused with an outcome, Unreachable."""
        cached = self.kept.get(script_id)
        content = cached.content if cached else await self._fetch(script_id, script_url)
        sha256 = hashlib.sha256(content).hexdigest()
        return await self._checked(Script(id=script_id, content=content, sha256=sha256), mode=mode, target=target)

    async def of_package(self, name: str, *, mode: str, target: str) -> Script:
        """Return a script of the agent's package that may run on a target. Raises Refused, Unreachable."""
        sha256 = shipped.digests().get(name)
        if sha256 is None:
            raise Refused(Outcome.SCRIPT_UNKNOWN, f"No script {name[:64]!r} came with this agent. Upgrade the agent.")
        script = Script(id=shipped.identifier(name, sha256), content=shipped.content(name), sha256=sha256)
        return await self._checked(script, mode=mode, target=target)

    async def _checked(self, script: Script, *, mode: str, target: str) -> Script:
        if forbidden := self.policy.refuses(mode=mode, target=target, sha256=script.sha256):
            raise Refused(Outcome.REFUSED, forbidden)
        if self.trust.needs_no_signature(script.sha256):
            return script
        cached = self.kept.get(script.id)
        signatures = await self.trust.check(script.id, script.sha256, known=cached.signatures if cached else None)
        return replace(script, signatures=signatures)

    async def _fetch(self, script_id: str, script_url: str) -> bytes:
        try:
            script = (await self.client.request("GET", script_url)).body
            answer = await self.client.request("GET", f"/api/patches/{quote(script_id, safe='')}/sha256")
            promised = answer.read(ScriptDigest).sha256.strip().lower()
        except ForeignHost as error:
            raise Refused(Outcome.REFUSED, error.message) from error
        except (Rejected, TooLarge) as error:
            if error.details.get("status") == 401:
                raise
            unknown = error.details.get("status") in {404, 410}
            raise Refused(Outcome.SCRIPT_UNKNOWN if unknown else Outcome.REFUSED, error.message) from error
        digest = hashlib.sha256(script).hexdigest()
        if not hmac.compare_digest(digest.encode(), promised.encode()):
            message = f"The script's SHA-256 is {digest}, the control plane announced {promised[:64]}; it was not run."
            raise Refused(Outcome.CHECKSUM_MISMATCH, message)
        return script


def allowed(job: ScriptJob, policy: Policy) -> ScriptJob:
    """Return a job, unless it has arguments, hooks or probes that its target does not allow. Raises Refused."""
    forbidden = shipped_script.refusal(policy, job) or downgrade.refusal(policy, job)
    if forbidden := forbidden or check_probe.refusal(policy, job):
        raise Refused(Outcome.REFUSED, forbidden)
    return downgrade.bounded(job, policy)
