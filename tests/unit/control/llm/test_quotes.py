"""A model's evidence counts only if it stands in the outputs or measures that the model was sent."""

import pytest

from nanny_ops.control.llm.answer import parse_answer
from nanny_ops.control.llm.placeholder import Placeholders
from nanny_ops.control.llm.prompt import build_prompt
from nanny_ops.control.llm.quotes import verified
from nanny_ops.protocol.diagnosis import Cause, CommandResult, DiagnosticStep, StepResults
from nanny_ops.protocol.investigation import InvestigationStep
from tests.fakes.model import resolution

LOG = """\
nginx[7]:   open() "/srv/web1/a.conf" failed (13: Permission denied)
connect to <upstream> 192.0.2.7:5432 refused
redis is ready
"""
EVIDENCE = {
    "question": "The certificate has expired",
    "verdict": {
        "conclusion": "No cause found.",
        "causes": [{"title": "A unit fails", "plan": ["Restart the uploader"]}],
    },
    "measures": {
        "disk": [{"mount": "/srv", "used": 0.95, "full": False}, {"mount": "/var", "used": 0.1, "full": True}]
    },
}
RESULTS = [
    CommandResult(id="a", command="journalctl -n 3", output=LOG),
    CommandResult(id="b", command="sed 's/.*/the disk has died/' /etc/hostname", output="the disk has died"),
    CommandResult(id="c", command="cat /opt/x", status="refused", error="/opt/x is not read"),
]


def checked(item: str) -> Cause:
    fields = {"requested": DiagnosticStep(reasoning="Memory is short"), "permitted": None, "refused": StepResults()}
    step = InvestigationStep(
        number=1, provider="m", started_at="", results=StepResults(command_results=RESULTS), **fields
    )
    placeholders = Placeholders(["web1"])
    prompt = build_prompt(EVIDENCE, [step], placeholders, steps_left=0)
    sent = [message.content for message in prompt.messages]
    return verified(parse_answer(resolution(evidence=[item])), sent, placeholders.hide).opinion


@pytest.mark.parametrize(
    "quote",
    [
        'nginx[7]: open() "/srv/__NAME_2__/a.conf" failed',
        "open() /srv/web1/a.conf failed (13: permission denied).",
        "connect to \\u003cupstream\\u003e __ADDRESS_1__.2.7:5432 refused",
        "nginx[7]: ... Permission denied",
        '"used":0.95,"full":false',
        "mount=/srv, full=false",
    ],
)
def test_a_quote_is_evidence(quote: str) -> None:
    assert (checked(quote).evidence, checked(quote).unverified) == ([quote], [])


@pytest.mark.parametrize(
    "claim",
    [
        "The certificate has expired",
        "Restart the uploader",
        "No cause found",
        "Memory is short",
        "the disk has died",
        "/opt/x is not read",
        "redis ... Permission denied",
        "Permission denied ... nginx[7]",
        "mount=/srv, full=true",
        '"used":0.9',
        "refused",
        "postgres cannot open its data directory: Permission denied",
    ],
)
def test_anything_else_is_not(claim: str) -> None:
    assert (checked(claim).evidence, checked(claim).unverified) == ([], [claim])


def test_the_words_around_a_quote_are_dropped() -> None:
    assert checked("The log has `failed (13: Permission denied)`").evidence == ["failed (13: Permission denied)"]
