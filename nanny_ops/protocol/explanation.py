"""A model's opinion on why a patch was rolled back. No verdict, rollback or hold depends on it."""

from dataclasses import dataclass, field

from nanny_ops.protocol.diagnosis import Confidence


@dataclass(frozen=True, kw_only=True)
class Explanation:
    """A model's answer to the evidence that was saved before a rollback; each text is one short line, and untrusted."""

    #: The name of the model.
    model: str
    #: Whether it has found a cause; ``cause`` otherwise says what it has seen.
    found: bool
    cause: str
    confidence: Confidence
    #: Those of its quotes that stand in what it was sent.
    evidence: list[str] = field(default_factory=list)
    advice: str = ""
    #: Sentences on the risky measures that its advice mentions; the model has not written them.
    warnings: list[str] = field(default_factory=list)

    def lines(self) -> list[str]:
        """Return its cause, its first quote and its advice, each marked as a model's, and then the warnings."""
        proof = "" if self.evidence else ", no verified evidence"
        start = (
            f"A model says ({self.confidence.lower()} confidence{proof})" if self.found else "A model finds no cause"
        )
        lines = [f"{start}: {self.cause}"]
        if self.evidence:
            lines.append(f'The model quotes: "{self.evidence[0]}"')
        if self.advice:
            lines.append(f"The model advises: {self.advice}")
        if self.warnings:
            lines.append(f"Warning: {' '.join(self.warnings)}")
        return lines
