"""How a model's answer is ranked and marked, in the same words wherever a diagnosis is shown."""

from nanny_ops.protocol.diagnosis import MODEL_RULE, Cause, Diagnosis

#: How the answer of the rules begins if they have no cause.
NO_CAUSE, NO_CHECKS = "No cause found", "Most checks could not run"
UNSUPPORTED = "None of its evidence was found in the outputs."
#: Heads the quotes of a model that are in nothing that it was sent.
UNVERIFIED = "Not found in the outputs"


def leading(diagnosis: Diagnosis) -> Cause | None:
    """Return a model's answer if it comes first: it has verified evidence, or the rules have no cause."""
    opinion = diagnosis.opinion
    if opinion is None or opinion.evidence or not of_rules(diagnosis):
        return opinion
    return None


def of_rules(diagnosis: Diagnosis) -> list[Cause]:
    """Return the causes without that of a model."""
    return [cause for cause in diagnosis.causes if cause.rule != MODEL_RULE]


def in_order(diagnosis: Diagnosis) -> list[Cause]:
    """Return the causes, and in its place the answer of a model that has found none."""
    opinion = diagnosis.opinion
    if opinion is None or opinion in diagnosis.causes:
        return diagnosis.causes
    return [opinion, *diagnosis.causes] if leading(diagnosis) else [*diagnosis.causes, opinion]


def statement(diagnosis: Diagnosis) -> str:
    """Return a model's answer, marked as such; empty without one."""
    opinion = diagnosis.opinion
    if opinion is None:
        return ""
    mark = "A model says:" if opinion in diagnosis.causes else "A model finds no cause:"
    return " ".join([mark, sentence(opinion.title), *([] if opinion.evidence else [UNSUPPORTED])])


def confidence_note(diagnosis: Diagnosis) -> str:
    """Return the confidence in brackets after a space; empty if the answer names no cause that it could refer to."""
    # The diagnoses of earlier versions name their cause only in the text.
    is_open = not diagnosis.causes and diagnosis.root_cause.startswith((NO_CAUSE, NO_CHECKS))
    first = leading(diagnosis)
    if is_open or (first is not None and first not in diagnosis.causes):
        return ""
    return f" ({diagnosis.confidence.lower()} confidence)"


def remark(diagnosis: Diagnosis, cause: Cause) -> str:
    """Return what a reader must know beside a cause or lead: a model's stance on it, or its own lack of evidence."""
    if cause == diagnosis.opinion and not cause.evidence:
        return f"{UNSUPPORTED} It does not outrank the rules." if of_rules(diagnosis) else UNSUPPORTED
    if cause.stance is None:
        return ""
    reason = f": {cause.stance_reason}" if cause.stance_reason else ""
    return sentence(f"The model {cause.stance} this{reason}")


def sentence(text: str) -> str:
    """Return a text in one line that ends as a sentence."""
    text = " ".join(text.split())
    return text if text.endswith((".", "!", "?")) else f"{text}."
