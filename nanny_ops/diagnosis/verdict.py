"""Apply rules to measures, and rank the matches."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from nanny_ops.diagnosis import failed_peers
from nanny_ops.diagnosis.condition import holds
from nanny_ops.diagnosis.measure import Values
from nanny_ops.diagnosis.probes import PROBES
from nanny_ops.diagnosis.rule import Advice, Rule
from nanny_ops.protocol.diagnosis import Cause, Confidence, PlanStep

#: Points above a rule's threshold for high confidence; exactly the threshold is low.
HIGH_MARGIN = 2
MAX_MATCHES_PER_RULE = 3
#: The fields in which a measure says what is wrong with it, or what it is.
_OWN_WORDS = ("error", "result", "storage", "location", "type", "packages")
#: The argument of an action comes from a machine, so it must be a plain name.
_ARGUMENT = re.compile(r"\w[\w@.:/-]{0,127}", re.ASCII)


@dataclass(frozen=True)
class Verdict:
    """A measure that shows a rule's symptom; the rule matches if ``margin``, score minus threshold, is not negative."""

    rule: Rule
    values: Values
    margin: int

    def render(self, template: str) -> str:
        """Fill in one of the rule's templates."""
        return PROBES[self.rule.probe].render(template, self.values)

    @property
    def objections(self) -> list[str]:
        """Return the evidence against the rule."""
        return [self.render(item.say) for item in self.rule.against if holds(item.when, self.values)]

    def beats(self, other: "Verdict") -> bool:
        """Return whether this explains another match; two about different mounts, units or guests are unrelated."""
        if not self.margin and other.margin:
            return False  # a guess does not hide a finding
        if other.rule.name not in self.rule.beats:
            return False
        for key in ("mount", "unit", "guest"):
            if self.values.get(key) and other.values.get(key):
                return self.values[key] == other.values[key] and (key != "guest" or self._shows_in(other))
        return self._shows_in(other)

    def _shows_in(self, other: "Verdict") -> bool:
        """Return whether another match has one of the rule's signs, or says nothing of itself that could have one."""
        error = str(other.values.get("error") or "")
        speaks = other.values.get("storage") or (error and not re.match(r"result [\w-]+, status", error))
        if not self.rule.signs or not speaks or other.rule.probe == self.rule.probe:
            return True
        text = " ".join(str(other.values.get(key) or "") for key in _OWN_WORDS).lower()
        return any(len(sign) > 1 and sign.lower() in text for sign in map(self.render, self.rule.signs))

    def to_cause(self) -> Cause:
        """Return the record for the answer."""
        confidence: Confidence = "High" if self.margin >= HIGH_MARGIN else "Medium" if self.margin else "Low"
        evidence = [self.render(item.say) for item in self.rule.supporting if holds(item.when, self.values)]
        return Cause(
            rule=self.rule.name,
            title=self.render(self.rule.title),
            confidence=confidence,
            evidence=evidence + [f"However, {objection}" for objection in self.objections],
            plan=[self._step(advice) for advice in self.rule.plan if holds(advice.when, self.values)],
            never=[self.render(text) for text in self.rule.never],
            unreachable=failed_peers.named_by(self.values),
        )

    def _step(self, advice: Advice) -> PlanStep:
        argument = self.render(advice.argument)
        if argument and not _ARGUMENT.fullmatch(argument):
            return PlanStep(text=self.render(advice.do))
        return PlanStep(text=self.render(advice.do), action=advice.action, argument=argument, is_aside=advice.aside)


def evaluate(rules: Sequence[Rule], measures: Mapping[str, Sequence[Values]]) -> list[Verdict]:
    """Weigh the evidence of each rule for each measure of its probe that shows its symptom."""
    verdicts = []
    for rule in rules:
        rows = [values for values in measures.get(rule.probe, ()) if holds(rule.symptom, values)]
        weighed = [Verdict(rule, values, _score(rule, values) - rule.threshold) for values in rows]
        verdicts += sorted(weighed, key=lambda verdict: -verdict.margin)[:MAX_MATCHES_PER_RULE]
    return verdicts


def _score(rule: Rule, values: Values) -> int:
    supporting = sum(item.weight for item in rule.supporting if holds(item.when, values))
    return supporting - sum(item.weight for item in rule.against if holds(item.when, values))


def unconfirmed(verdicts: Sequence[Verdict], in_question: Callable[[Rule], bool]) -> list[Verdict]:
    """Return the leads, and the tentative matches that have no confirmation, no effect, and another topic."""
    matches = [verdict for verdict in verdicts if verdict.margin >= 0 and not verdict.rule.harmless]

    def unwanted(match: Verdict) -> bool:
        rule = match.rule
        if rule.lead:
            return False
        return not rule.tentative or in_question(rule) or (bool(rule.confirmed) and holds(rule.confirmed, match.values))

    effects = [match for match in matches if not match.rule.tentative and not match.rule.lead]
    return [match for match in matches if not unwanted(match) and not any(map(match.beats, effects))]


def rank(verdicts: Sequence[Verdict], relevance: Callable[[Verdict], int]) -> list[Verdict]:
    """Return the causes that no other explains: those relevant to the question first, then by their evidence."""
    matches = [verdict for verdict in verdicts if verdict.margin >= 0 and not verdict.rule.harmless]

    def order(cause: Verdict) -> tuple[int, ...]:
        asked = max(relevance(other) for other in matches if other is cause or cause.beats(other))
        return cause.margin > 0, asked > 0, min(cause.margin, HIGH_MARGIN), asked, cause.margin

    return sorted((cause for cause in matches if not any(m.beats(cause) for m in matches)), key=order, reverse=True)
