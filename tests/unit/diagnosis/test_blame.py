"""Whether a patch is to blame for a symptom, and which update."""

from dataclasses import replace

import pytest

from nanny_ops.diagnosis import blame
from nanny_ops.protocol.regression import ENDED, FAILS, UNUSED, LaterChange, Regression, SuspectedUpdate, Tally

pytestmark = pytest.mark.safeguard


def update(name: str, why: str, **fields: object) -> SuspectedUpdate:
    return SuspectedUpdate(name=name, version="2", source=name.partition("-")[0], why=why, **fields)


APP, DATA, TLS = update("app", "unit"), update("app-data", "dependency"), update("tls", "dependency")
TOOL, NAMED = update("tool", "called"), update("parser", "named")


def judged(*suspects: SuspectedUpdate, signal: str = "job", has_worked: bool = False, **fields: object) -> blame.Blame:
    used = [replace(one, has_worked=has_worked or one.has_worked) for one in suspects]
    return blame.judge(replace(Regression(key="", signal=signal, subject="", suspects=used, is_defect=False), **fields))


def names(updates: list[SuspectedUpdate]) -> str:
    return " ".join(one.name for one in updates)


@pytest.mark.parametrize(
    ("suspects", "fields", "level", "reason"),
    [
        ([TOOL], {}, "regression", blame.AT_FIRST_USE),
        ([APP], {"has_worked": True}, "note", blame.HAD_WORKED),
        ([APP], {"has_worked": True, "signal": "request", "is_defect": True}, "note", blame.HAD_WORKED),
        ([APP], {"has_worked": True, "signal": "process"}, "regression", blame.OF_UPDATED_PROGRAM),
        ([APP], {"signal": "process"}, "regression", blame.AT_FIRST_USE),
        ([TOOL, TLS], {"has_worked": True, "signal": "service"}, "note", blame.HAD_WORKED),
        ([NAMED], {"has_worked": True, "is_defect": True}, "regression", blame.IN_UPDATED_FILE),
        ([NAMED], {"has_worked": True}, "note", blame.HAD_WORKED),
        ([replace(APP, is_cleared=True)], {}, "note", blame.CLEARED),
        ([replace(APP, is_cleared=True, is_installed=False), TOOL], {}, "regression", blame.AT_FIRST_USE),
        ([replace(TOOL, is_assumed=True)], {"has_worked": True}, "note", blame.MAY_HAVE_WORKED),
        ([TOOL], {"is_defect": None, "signal": "page"}, "note", blame.MAY_HAVE_WORKED),
        ([], {}, "note", blame.USES_NO_UPDATE),
        ([TLS], {}, "suspicion", blame.AT_FIRST_USE),
        ([APP], {"signal": "error_line"}, "suspicion", blame.AT_FIRST_USE),
        ([TLS], {"signal": "error_line"}, "note", "A new error"),
        ([APP], {"signal": "error_line", "has_worked": True}, "note", blame.HAD_WORKED),
    ],
)
def test_the_patch_is_to_blame_only_on_evidence(suspects: list, fields: dict, level: str, reason: str) -> None:
    found = judged(*suspects, **fields)
    assert found.level == level
    assert found.reason.startswith(reason)
    assert bool(found.held) is (level == "regression")
    assert bool(found.suspects) is (level != "note")


def test_another_cause_outweighs_all_evidence() -> None:
    assert judged(NAMED, APP, is_defect=True, other_cause="Full.") == blame.Blame("note", "Full.")


@pytest.mark.parametrize(
    ("suspect", "has_worked", "level"),
    [(NAMED, False, "suspicion"), (APP, True, "note"), (TLS, False, "note"), (TLS, True, "note")],
)
def test_a_cause_that_an_update_could_bring_about_leaves_a_suspicion_at_most(
    suspect: SuspectedUpdate, has_worked: bool, level: str
) -> None:
    found = judged(suspect, signal="service", has_worked=has_worked, other_cause="Denied.", is_cause_certain=False)
    assert (found.level, found.likely, found.held) == (level, [], [])
    assert found.reason.endswith("Denied.")


@pytest.mark.parametrize(
    ("suspects", "likely", "held"),
    [
        ([APP, DATA], "app app-data", "app app-data"),
        ([APP, TOOL, TLS], "", "app tool"),
        ([NAMED, APP, TLS], "parser", "parser"),
        ([NAMED, update("other", "named")], "", "parser other"),
        ([replace(APP, has_worked=True), TOOL], "tool", "tool"),
        ([TLS], "", ""),
    ],
)
def test_an_update_is_likely_only_if_evidence_sets_it_apart(suspects: list, likely: str, held: str) -> None:
    found = judged(*suspects)
    assert (names(found.likely), names(found.held)) == (likely, held)


@pytest.mark.parametrize(("suspect", "likely"), [(NAMED, "parser"), (APP, "")])
def test_a_new_error_makes_only_the_update_likely_that_it_points_into(suspect: SuspectedUpdate, likely: str) -> None:
    assert names(judged(suspect, signal="error_line").likely) == likely


@pytest.mark.parametrize(
    ("first", "state", "suspects", "likely", "held"),
    [
        (APP, FAILS, "tool", "", "tool"),
        (NAMED, FAILS, "tool", "", "tool"),
        (APP, UNUSED, "app tool", "", "app tool"),
        (APP, ENDED, "app tool", "app", "app"),
    ],
)
def test_a_downgrade_clears_or_convicts_its_update(
    first: SuspectedUpdate, state: str, suspects: str, likely: str, held: str
) -> None:
    found = judged(replace(first, is_installed=False), TOOL, state=state)
    assert (names(found.suspects), names(found.likely), names(found.held)) == (suspects, likely, held)


def test_a_symptom_that_has_ended_by_itself_holds_nothing() -> None:
    assert judged(NAMED, state=ENDED).held == []


@pytest.mark.parametrize(
    ("why", "fields", "level"),
    [
        ("called", {"count_since": Tally(bad=1)}, "regression"),
        ("called", {"later_changes": [LaterChange(kind="package", name="vim")]}, "regression"),
        ("named", {"signal": "error_line", "is_weak": True, "quote": "NameError: x"}, "suspicion"),
        ("library", {}, "suspicion"),
        ("neighbour", {}, "note"),
        ("called", {"signal": "page"}, "note"),
        ("called", {"is_weak": True}, "note"),
        ("called", {"count_since": Tally(good=1, bad=3)}, "note"),
        ("called", {"quote": "curl: (7) Failed to connect to ... port 8080 after 0 ms"}, "note"),
        ("called", {"later_changes": [LaterChange(kind="configuration", name="/etc/a")]}, "note"),
    ],
)
def test_the_report_of_an_earlier_agent_is_judged_by_the_same_rule(why: str, fields: dict, level: str) -> None:
    assert judged(update("tool", why), is_defect=None, **fields).level == level
