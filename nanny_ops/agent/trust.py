"""Verify that enough of this machine's trusted keys have signed a script."""

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from urllib.parse import quote

from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.machine_client import MachineClient
from nanny_ops.agent.order import Refused
from nanny_ops.errors import MachineError, Rejected, SpoolError, TooLarge, TrustedKeysBroken, ValidationFailed
from nanny_ops.machine.interface.verbs import KeySignature, VerifySignature
from nanny_ops.machine.trust import key_trust, release_keys, shipped_script
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.policy import OFFLINE, Policy
from nanny_ops.machine.trust.trusted_keys import TrustedKey, usable
from nanny_ops.protocol.agents.enrollment import AgentIdentity, TokenAnswer
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.signature import (
    MAX_KEYS,
    SIGNATURE_SIZE,
    ScriptSignature,
    ScriptSignatures,
    SigningKey,
    decode,
    release_message,
    script_message,
)

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class SignedKind:
    """A kind of signed object: where its signatures are fetched, and which text they sign."""

    noun: str
    done: str
    path: str
    message: Callable[[str, str], bytes]


SCRIPT = SignedKind("script", "run", "/api/patches", script_message)
RELEASE = SignedKind("release", "installed", "/api/releases", release_message)


def pin(pinned: PinnedKeys, answer: TokenAnswer, now: datetime) -> None:
    """Trust the keys that came with a new identity and no others. Raises SpoolError."""
    keys = [
        key_trust.pinned(key, "enrolment", now) for key in key_trust.valid_keys(answer.signing_keys) if not key.retired
    ]
    if keys:
        pinned.save(keys)
    else:
        pinned.forget()


@dataclass(kw_only=True)
class Trust:
    """Holds the trusted keys, adds new ones that trusted keys endorse, and verifies scripts."""

    client: ApiClient
    machine: MachineClient
    policy: Policy
    pinned: PinnedKeys
    #: The owner's key file; if it exists, no other keys count.
    local: list[TrustedKey] | None
    now: Callable[[], datetime]
    #: Passes offered keys to the privileged helper, which verifies them itself; None without a helper.
    teach: Callable[[list[SigningKey]], Awaitable[object]] | None = None
    _sent_keys: list[SigningKey] = field(default_factory=list)
    #: Refreshes the tokens and with them the keys; called once if no key was ever pinned and scripts are signed.
    refresh: Callable[[], Awaitable[object]] | None = None

    async def check(
        self,
        script_id: str,
        sha256: str,
        resource: "SignedKind | None" = None,
        known: list[ScriptSignature] | None = None,
    ) -> list[KeySignature]:
        """Return the valid signatures of the script; none if scripts need not be signed.

        ``resource`` selects another kind of signed object, which always needs signatures. ``known`` signatures are used
        instead of fetching them. Raises Refused with an outcome, Unreachable.
        """
        keys, kind = self._keys(), resource or SCRIPT
        if keys is None:
            keys = await self._pin_on_first_use(kind, script_id)
        if keys is None and resource is None and not self.policy.requires_signatures:
            log.warning("event=script_unsigned script=%s reason='the control plane has named no key'", script_id)
            return []
        trusted = usable(keys or [], self.policy)
        if kind is RELEASE:
            if refusal := release_keys.refusal(trusted, self.policy):
                raise Refused(Outcome.REFUSED, refusal)
            trusted = release_keys.for_releases(trusted, self.policy)
        if len(trusted) < self.policy.threshold:
            key_label = "offline keys" if self.policy.signatures == OFFLINE else "trusted keys"
            message = (
                f"A {kind.noun} must be signed by {self.policy.threshold} {key_label} here, and this machine knows"
            )
            raise Refused(Outcome.SIGNATURE_MISSING, f"{message} {len(trusted)}. The {kind.noun} was not {kind.done}.")
        offered = await self._signatures(kind, script_id) if known is None else known
        return await self._count(kind, script_id, sha256, trusted, offered)

    def needs_no_signature(self, sha256: str) -> bool:
        """Return whether a script came with the agent and may run as it is. Raises Refused."""
        return shipped_script.needs_no_signature(self.policy, sha256, usable(self._keys() or [], self.policy).values())

    async def is_signed(self, message: bytes, key_id: str, signature: str) -> bool:
        """Return whether a trusted key, including the control plane's, has signed a message.

        Raises Refused, MachineError.
        """
        key = usable(self._keys() or [], Policy()).get(key_id)
        return key is not None and await self._verify(key, message, signature)

    async def learn(self, answer: TokenAnswer | AgentIdentity) -> None:
        """Update the keys from a refresh: remove retired ones, and add new ones that trusted keys endorse."""
        await self._pass_to_helper(answer.signing_keys)
        if self.local is not None:
            return
        try:
            known = self.pinned.load()
            if known is None:
                self._pin_initial_keys(answer)
                return
            updated = await self._apply_offer(known, answer.signing_keys)
            if updated != known:
                self.pinned.save(updated)
                log.warning("event=keys_changed trusted=%s", ",".join(usable(updated, self.policy)))
        except (SpoolError, TrustedKeysBroken) as error:
            log.error("event=keys_not_learned reason=%r", error.message)

    async def _pass_to_helper(self, offered: list[SigningKey]) -> None:
        """Pass changed keys to the helper; a failure is retried after the next refresh."""
        if self.teach is None or offered == self._sent_keys:
            return
        try:
            await self.teach(offered)
            self._sent_keys = offered
        except MachineError as error:
            log.warning("event=helper_not_taught reason=%r", error.message)

    def _pin_initial_keys(self, answer: TokenAnswer | AgentIdentity) -> None:
        """Pin the keys of an identity that predates signatures; under a strict policy the owner does this manually."""
        keys = [
            key_trust.pinned(key, "first-refresh", self.now())
            for key in key_trust.valid_keys(answer.signing_keys)
            if not key.retired
        ]
        if keys and self.policy.signatures != OFFLINE:
            self.pinned.save(keys)
            log.warning("event=keys_pinned keys=%s", ",".join(key.key_id for key in keys))

    async def _apply_offer(self, known: Sequence[TrustedKey], offered: Sequence[SigningKey]) -> list[TrustedKey]:
        """Apply the rules of :mod:`nanny_ops.machine.trust.key_trust`; the machine layer verifies signatures."""
        rules = key_trust.learn(known, offered, self.policy, self.now())
        try:
            check = next(rules)
            while True:
                check = rules.send(await self._is_valid(check.key, check.message, check.signature))
        except StopIteration as error:
            learned: list[TrustedKey] = error.value
            return learned

    async def _is_valid(self, key: TrustedKey, message: bytes, signature: str) -> bool:
        try:
            return await self._verify(key, message, signature)
        except MachineError as error:
            log.warning("event=endorsement_unchecked key=%s reason=%r", key.key_id, error.message)
            return False

    async def _verify(self, key: TrustedKey, message: bytes, signature: str) -> bool:
        try:
            raw = decode(signature, SIGNATURE_SIZE, "signature")
        except ValidationFailed:
            return False
        verb = VerifySignature(public_key=key.raw, message=message, signature=raw)
        return (await self.machine.do(verb)).valid

    def _keys(self) -> list[TrustedKey] | None:
        try:
            return self.pinned.load() if self.local is None else self.local
        except TrustedKeysBroken as error:
            raise Refused(Outcome.SIGNATURE_MISSING, error.message) from error

    async def _pin_on_first_use(self, kind: "SignedKind", script_id: str) -> list[TrustedKey] | None:
        """Pin keys now if none were ever pinned and the control plane signs scripts; not all do."""
        try:
            signed = await self._signatures(kind, script_id)
        except Refused:
            return None
        if signed and self.refresh is not None:
            refresh, self.refresh = self.refresh, None
            await refresh()
        return self._keys()

    async def _signatures(self, kind: "SignedKind", script_id: str) -> list[ScriptSignature]:
        try:
            answer = await self.client.request("GET", f"{kind.path}/{quote(script_id, safe='')}/signature")
            return answer.read(ScriptSignatures).signatures[:MAX_KEYS]
        except (Rejected, TooLarge) as error:
            if error.details.get("status") == 401:
                raise
            raise Refused(Outcome.SIGNATURE_MISSING, f"{error.message} The {kind.noun} was not {kind.done}.") from error

    async def _count(
        self,
        kind: "SignedKind",
        script_id: str,
        sha256: str,
        trusted: dict[str, TrustedKey],
        signatures: list[ScriptSignature],
    ) -> list[KeySignature]:
        valid, bad, needed = dict[str, KeySignature](), set[str](), self.policy.threshold
        try:
            message = kind.message(script_id, sha256)
            for signature in signatures:
                if signature.key_id in trusted and signature.key_id not in {*valid, *bad} and len(valid) < needed:
                    key = trusted[signature.key_id]
                    if await self._verify(key, message, signature.signature):
                        valid[signature.key_id] = KeySignature(public_key=key.public_key, signature=signature.signature)
                    else:
                        bad.add(signature.key_id)
        except ValidationFailed as error:
            raise Refused(Outcome.REFUSED, error.message) from error
        except MachineError as error:
            raise Refused(
                Outcome.SIGNATURE_UNCHECKED, f"{error.message} The {kind.noun} was not {kind.done}."
            ) from error
        if bad:
            log.warning("event=signature_invalid %s=%s keys=%s", kind.noun, script_id, ",".join(sorted(bad)))
        if len(valid) < needed:
            outcome = Outcome.SIGNATURE_INVALID if bad else Outcome.SIGNATURE_MISSING
            raise Refused(outcome, _describe_failure(kind, len(valid), needed, bad))
        log.info("event=%s_verified %s=%s keys=%s", kind.noun, kind.noun, script_id, ",".join(sorted(valid)))
        return list(valid.values())


def _describe_failure(kind: "SignedKind", valid: int, needed: int, bad: set[str]) -> str:
    forged = f" The signature by {', '.join(sorted(bad))} is invalid." if bad else ""
    return f"{valid} of {needed} trusted keys have signed this {kind.noun}; it was not {kind.done}.{forged}"
