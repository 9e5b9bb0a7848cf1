"""Which CVEs a kernel's changelog proves fixed, and how the notes of a script carry it."""

import base64
import gzip
import json
import random
import textwrap

import pytest

from nanny_ops.machine.packages import note
from nanny_ops.machine.packages.kernel_changelog import fixes
from nanny_ops.protocol.installed import MAX_FIXES, MAX_KERNELS, KernelChangelog
from tests.support.kernel_changelogs import changelog

A, B, C = "CVE-2030-1111", "CVE-2030-2222", "CVE-2031-33333"
PROVING = [
    "fix {}: heap overflow in the frob driver",
    'Fix "Frobbleed" / {}: a local user can become root. Hosts without the module are not affected.',
    'backport "frob: revert the lock order and drop the patch table" for {}',
    "frob: check the length of each frame ({})",
    "fix a crash by dropping frames that are too short ({})",
    "drop short frames to fix {}",
    "cherry-picks for these CVEs:\n    - {}: frob: Remove the counter of mappings",
    "net: revert a change of the MTU that stalled connections, and fix an overflow in frob ({})",
    "net: fix an overflow in frob ({}), revert a change of the MTU, and drop the patch for old cards",
    "fs: fix lease breaks, partial writes and dropped pages ({}), remove an obsolete mount option",
    "re-apply the fix for {}, which was reverted in the last version",
]
CANCELLING = [
    "revert the fix for {}, since some hosts no longer boot",
    'Revert "fix {}"',
    "fix #1234: revert the backport for {}",
    "drop the patch for {} until upstream has a better one",
    "temporarily disable the mitigation for {}",
    "frob: drop the length check ({})",
    "the fix for {} was dropped by mistake",
    "the fix for {} causes hangs. Revert it.",
    "the fix for {} makes hosts hang, revert to the old code",
    "revert the length check. It fixed {}, but stalls some cards.",
    "revert these commits: fix the frob header, fix the frob trailer ({})",
    "revert the following:\n    - fix {}",
    "drop the following:\n    - net:\n      + fix {}",
    "cherry-picks:\n    - {}: reverted for now",
    "restore the old speed by reverting the fix for {}",
    "the fix for {} is incomplete",
    "{} is not fixed yet",
    "add a partial fix for {}",
]
MENTIONING = [
    "this kernel is not affected by {}",
    "fix the documentation: {} does not apply",
    "fix a regression from the fix for {}",
    "fix a hang that came with the backport for {}",
    "fix a deadlock caused by the {} fix",
    "add a follow-up fix for {}",
    "backport a workaround for {}",
    "drop our patch for {} (now upstream)",
    "known issues:\n    - {}",
    "see {}",
]


def proven(*entries: str) -> set[str]:
    return set(fixes(changelog(*([entry] for entry in entries))))


@pytest.mark.parametrize("item", PROVING)
def test_a_fix_is_proven_and_restores_a_reverted_one(item: str) -> None:
    assert proven(item.format(A)) == {A}
    assert proven(f"fix {A}", f"revert the fix for {A}", item.format(A)) == {A}


@pytest.mark.parametrize("item", CANCELLING)
def test_a_later_entry_cancels_only_the_fix_that_it_names(item: str) -> None:
    assert proven(f"fix {A} and {B}", item.format(A)) == {B}


@pytest.mark.parametrize("item", MENTIONING)
def test_a_mention_neither_proves_nor_cancels(item: str) -> None:
    assert proven(item.format(A)) == set()
    assert proven(f"fix {A}", item.format(A)) == {A}


@pytest.mark.parametrize(
    ("ids", "meant"),
    [
        (f"{A},\n    {B} and\n    {C}", {A, B, C}),
        ("CVE-2030-\n    1111 and cve-2030-2222", {A, B}),
        ("CVE-2030-1111/2222/2031-33333", {A, B, C}),
        ("CVE-2030-1111, -2222 and 2031-33333", {A, B, C}),
        ("CVE-2030-{1111,2222}", {A, B}),
        (f"{A}, 4096 bytes were writable since 2029-01-02", {A}),
        ("several CVEs", set()),
    ],
)
def test_an_entry_names_several_cves_or_none(ids: str, meant: set[str]) -> None:
    assert proven(f"fix {ids}") == meant


def test_a_fix_is_reverted_and_restored_by_its_title() -> None:
    history = [f'backport "frob: check the length" for {A}', f"fix {B}", 'Revert "frob: check the length"']
    assert proven(*history) == {B}
    assert proven(*history, 're-apply "frob: check the length"') == {A, B}
    assert proven(f"cherry-picks:\n    - {A}: frob: one\n    - {B}: frob: two", 'revert "frob: two"') == {A}


def test_the_newest_cves_stay_if_there_are_too_many() -> None:
    ids = [f"CVE-2030-{9000 + number}" for number in range(MAX_FIXES + 1)]
    assert fixes(changelog([f"fix {cve}" for cve in ids])) == ids[:0:-1]


@pytest.mark.parametrize("seed", range(20))
def test_the_last_word_on_each_cve_counts_however_the_lines_are_wrapped(seed: int) -> None:
    chance = random.Random(seed)
    fixed: set[str] = set()
    entries = []
    for _ in range(15):
        entries.append(["update the sources", "revert a change of the scheduler"])
        for cve in chance.sample([A, B, C], chance.randrange(3)):
            kind = chance.choice([PROVING, CANCELLING, MENTIONING])
            item = chance.choice(kind).format(cve)
            if "\n" not in item:
                item = "\n    ".join(textwrap.wrap(item, chance.randrange(20, 76), break_on_hyphens=False))
            entries[-1].append(item)
            fixed = fixed | {cve} if kind is PROVING else fixed - {cve} if kind is CANCELLING else fixed
        assert set(fixes(changelog(*entries))) == fixed


def pieces(text: str) -> list[dict[str, object]]:
    packed = base64.b64encode(gzip.compress(text.encode())).decode()
    return [{"kind": "changelog_text", "text": packed[at : at + 40]} for at in range(0, len(packed), 40)]


def kernels(*records: dict[str, object]) -> list[KernelChangelog]:
    lines = [f"nanny-note {json.dumps(record)}\n" for record in (*records, {"kind": "inventory", "digest": "d"})]
    installed = note.read("".join(lines).encode()).report().installed
    assert installed is not None
    return installed.kernels


def test_each_kernel_gets_the_pieces_before_its_note() -> None:
    first, second = kernels(
        *pieces(changelog([f"fix {A}"])),
        {"kind": "changelog", "package": "a", "version": "1", "is_running": True},
        {"kind": "changelog", "package": "b", "version": "2", "unread": "no route"},
    )
    assert first == KernelChangelog(package="a", version="1", is_running=True, fixes=[A])
    assert second == KernelChangelog(package="b", version="2", unread="no route")
    assert len(kernels(*[{"kind": "changelog"}] * 100)) == MAX_KERNELS


def test_a_changelog_that_is_not_whole_proves_nothing() -> None:
    whole = pieces(changelog([f"fix {A}"], [f"fix {B}"]))
    too_large = pieces(changelog([f"fix {A}"]) + " " * note.MAX_CHANGELOG)
    damaged = [whole[:at] + whole[at + 1 :] for at in range(len(whole))]
    long_item = pieces(changelog([f"fix {A}", "word " * 5000]))
    long_heading = pieces(changelog([f"fix {A}", "word " * 3000 + "\n    - a" * 200]))
    for records in (*damaged, too_large, long_item, long_heading, [], [{"kind": "changelog_text", "text": "ä"}]):
        (kernel,) = kernels(*records, {"kind": "changelog"})
        assert (kernel.fixes, kernel.unread) == ([], "the changelog is damaged or too large")
