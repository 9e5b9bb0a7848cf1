"""The multipart reader takes a body cut anywhere and never more than it should."""

import itertools
import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.patching.api.result import MAX_PARTS, Form, read_metadata
from nanny_ops.errors import BadRequest, TooLarge, ValidationFailed
from nanny_ops.protocol.text.redaction import masked

KIND = 'multipart/form-data; boundary="b"'


def body(**parts: bytes) -> bytes:
    head = b'--b\r\nContent-Disposition: form-data; name="%s"; filename="f"\r\nContent-Type: text/plain\r\n\r\n'
    return b"".join(head % name.encode() + data + b"\r\n" for name, data in parts.items()) + b"--b--\r\n"


@given(st.binary(max_size=200), st.binary(max_size=50), st.lists(st.integers(0, 600), max_size=8))
def test_multipart_parsing_is_independent_of_chunk_boundaries(
    tmp_path_factory: pytest.TempPathFactory, stdout: bytes, metadata: bytes, cuts: list[int]
) -> None:
    outputs = Outputs(tmp_path_factory.mktemp("form"))
    incoming, sent = outputs.receive("op"), body(metadata=metadata, stdout=stdout, other=b"ignored")
    form, places = Form(KIND, incoming), sorted({0, len(sent), *(cut for cut in cuts if cut < len(sent))})
    if b"\r\n--b" in stdout + metadata:
        return
    for start, end in itertools.pairwise(places):
        form.feed(sent[start:end])
    form.check_end()
    assert form.text("metadata") == metadata
    file = outputs.find("op", incoming.keep(b""), "stdout")
    incoming.discard()
    assert file is not None
    assert file.read_bytes() == masked(stdout)


@pytest.mark.parametrize(
    "kind", ["", "text/plain", "multipart/form-data", "multipart/form-data; boundary=" + "x" * 99_999]
)
def test_non_multipart_or_bad_boundary_body_is_rejected(tmp_path: Path, kind: str) -> None:
    incoming = Outputs(tmp_path).receive("op")
    with pytest.raises(BadRequest):
        Form(kind, incoming)
    incoming.discard()


def test_wrong_metadata_names_its_field() -> None:
    with pytest.raises(ValidationFailed) as caught:
        read_metadata(b'{"operation_id": "x", "success": true, "package_list": [{}]}')
    assert caught.value.details["field"] == "metadata.package_list.0.name"
    with pytest.raises(ValidationFailed):
        read_metadata(b"\xff")


def test_a_result_is_read_although_its_agent_sends_removed_fields() -> None:
    suspect = {"name": "nginx", "has_worked": True, "is_assumed": False}
    removed = {"other_cause": "No evidence.", "is_defect": False, "is_cause_certain": True, "strangers_can_cause": True}
    symptom = {"key": "k", "signal": "job", "subject": "s", "is_weak": True, "suspects": [suspect], **removed}
    sent = {"operation_id": "x", "success": True, "report": {"regression_check": {"regressions": [symptom]}}}
    (found,) = read_metadata(json.dumps(sent).encode()).report.regression_check.regressions
    assert (found.is_weak, found.suspects[0].name) == (True, "nginx")


def test_a_form_of_endless_parts_is_refused(tmp_path: Path) -> None:
    incoming = Outputs(tmp_path).receive("op")
    with pytest.raises(TooLarge, match="parts"):
        Form(KIND, incoming).feed(body(**{f"x{number}": b"" for number in range(MAX_PARTS + 1)}))
    incoming.discard()
