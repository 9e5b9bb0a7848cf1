"""Which services the tries after a failure restart."""

from nanny_ops.control.failures.failure_history import _units
from nanny_ops.protocol.patch_report import PatchReport, SavedEvidence


def test_a_server_that_lost_a_function_in_silence_is_restarted_but_not_its_neighbour() -> None:
    evidence = [
        SavedEvidence(subject="Redis on port 7000", kind="answer"),
        SavedEvidence(subject="cache.service", kind="status"),
        SavedEvidence(subject="container:shop", kind="status"),
        SavedEvidence(subject="neighbour.service", kind="log"),
    ]
    assert _units([PatchReport(evidence=evidence)]) == ["cache.service"]
