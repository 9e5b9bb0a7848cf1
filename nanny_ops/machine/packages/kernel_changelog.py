"""Decide which CVEs the Debian changelog of a kernel proves fixed.

The entries are read from the oldest to the newest. Each item is split into clauses where a new imperative begins, so
that a word about one change of a long paragraph does not affect the others. A clause proves the CVEs that it names,
cancels them, or only mentions them, which keeps their state. Proof needs a positive sign, so unknown wording proves
nothing. A revert that names neither the CVE nor, in quotation marks, the title of its fix cannot be recognized.
"""

import re
from collections.abc import Iterator
from enum import Enum

from nanny_ops.protocol.installed import MAX_FIXES

#: A guest can send any text, so the work is limited: characters of an item with its headings, those of all items,
#: and CVEs that one title stands for.
MAX_ITEM, MAX_TOTAL, MAX_PER_TITLE = 20_000, 2_000_000, 10


class _Verdict(Enum):
    """What a clause says of a CVE."""

    PROVES = "proves"
    CANCELS = "cancels"
    MENTIONS = "mentions"


#: An ID, which may be wrapped after a hyphen, with the short forms ``/5678``, ``, -5678`` and ``, 2025-5678``.
_IDS = re.compile(
    r"\bcve- ?(\d{4})- ?(\{[\d, ]{4,200}\}|\d{4,9}\b)((?:(?: ?/ ?|(?:,| and) (?=-|\d{4}-))(?:\d{4}-|-)?\d{4,9}\b)*)"
)
_NUMBER = re.compile(r"(?:(\d{4})-)?(\d{4,9})")
_CVE = re.compile(r"CVE-\d{4}-\d+")  # the only capitals in an item
_BULLET = re.compile(r"( +)[*+-] ")
_QUOTED = re.compile(r'"([^"]*)"')
_LISTED_TITLE = re.compile(r"^CVE-[\d-]+: (.+)")

_FIX = r"(?:fix(?:es)?|patch(?:es)?|backports?|cherry-picks?|mitigations?|changes?|commits?|series)\b"
_DROP = r"(?:drop(?:s|ped|ping)?|remov(?:e[sd]?|ing|al)|disabl(?:e[sd]?|ing)|skip(?:s|ped|ping)?|omit(?:s|ted|ting)?)"
_UNDO = r"(?:revert\w*|undo|undone|withdraw\w*|back(?:ed|ing)? out|roll(?:ed|ing)? back)"
_RESTORE = r"(?:re-?(?:apply|add|introduce|enable|instate)|restore|bring back)"
_IMPERATIVE = rf"(?:fix|backport|cherry-pick|prevent|harden|reject|validate|{_RESTORE}) (?!for\b|of\b|is\b|was\b)"
_CLAUSE = re.compile(rf"(?:(?<=[,;.]) (?:and |but |also )?| and )(?={_IMPERATIVE}|revert |drop |remove )")
_NEW_CHANGE = re.compile(_IMPERATIVE)
_ANNOUNCES = re.compile(rf"(?:^|: ){_IMPERATIVE}|\(CVE-|^CVE-")
_BEGINS_LIST = re.compile(rf"\b(?:{_UNDO}|{_DROP})\b[^.]{{0,300}}:")
#: Up to five words of one phrase.
_GAP = r"(?:(?!(?:to|and|which|that) )[^ ,;()]{1,80} ){0,5}"
_WITHDRAWS = re.compile(
    rf"\b{_UNDO}\b|\b{_DROP}:? (?:{_GAP}(?:{_FIX}|CVE-|the following|these)|\"|it\b|them\b)"
    rf"|(?:\b{_FIX}|CVE-[\d-]+[):,]?) {_GAP}\(?(?:dropped|removed|disabled|skipped|omitted)\b"
    rf"|(?:^|[,:] ){_DROP} [^,:]{{0,300}}\(CVE-"
)
_REFERS_BACK = re.compile(
    rf"(?:revert|drop|remove) (?:it|them|this|that|these|those|both|again|for now|the {_FIX}(?! for | of ))\b"
)
_STILL_OPEN = re.compile(
    rf"\b(?:(?:partial|incomplete|insufficient|ineffective)(?:ly)? (?:fix|patch|backport|mitigat|address)"
    rf"|(?:is|was|are|were) (?:only )?(?:partial|incomplete|insufficient|ineffective|missing)"
    rf"|(?:not|never|\w+n't) (?:yet |fully |be |been |actually )*(?:fix|patch|backport|address|includ|applied)"
    rf"|(?:no|without(?: the| a)?) {_FIX}|un(?:fixed|patched)|re-?open|re-?introduc(?:es|ing)"
    rf"|(?:still|remains?|stays?) (?:open|vulnerable|affected|exploitable))"
)
_IS_UPSTREAM = re.compile(r"\b(?:now|already|applied|included|merged) (?:in )?upstream\b|\(upstream\)")
_NOT_YET = re.compile(rf"\b(?:not|until|once|when|{_UNDO})\b")
_RESTORES = re.compile(rf"{_RESTORE} {_GAP}(?:{_FIX}|\")")
_PAST = re.compile(r"\b(?:reverted|dropped|removed|disabled)\b")
_ONLY_MENTIONS = re.compile(
    rf"\b(?:(?:not|\w+n't) (?:affect|vulnerable|exploitable|appl|relevant|need)|unaffected|unrelated|regression|fallout"
    rf"|follow-?up|stop-?gap|work-?around|work around|prepar(?:e|ation|ing) for|known issue|pending(?![ -]\w)|postpone"
    rf"|will (?:be|follow|come)|needs? (?:a|an|the) |to be fixed|tests? for|similar to|variant of|except)"
    rf"|\b(?:by|from|after|since|in|with|of) (?:(?:the|our) {_GAP})?(?:{_FIX} (?:for|of) CVE-|CVE-[\d-]+ {_FIX})"
    rf"|\b(?:caused|introduced|broken) (?:by|with|in) {_GAP}\(?CVE-|\bfix CVE-[\d-]+ fix\b|\bbroke\b.{{0,300}}CVE-"
    rf"|\b{_FIX} (?:for|of) CVE-[\d-]+ (?:broke|breaks|cause)"
)
_PROVES = re.compile(r"\b(?:fix(?:e[sd]|ing)?|backport\w*|cherry-pick\w*|patch(?:es)?)\b|\(CVE-")


def fixes(changelog: str) -> list[str]:
    """Return the CVEs that a changelog proves fixed, the newest first. Raises ValueError if it is too large."""
    titles: dict[str, list[str]] = {}
    fixed: set[str] = set()
    total = 0
    for entry in reversed(re.split(r"\n(?=\S)", changelog)):
        for item, headings in _items(entry):
            size = len(item) + sum(len(heading) + 1 for heading in headings)
            total += size
            if size > MAX_ITEM or total > MAX_TOTAL:
                raise ValueError("The changelog is too large.")
            for cve, verdict in _verdicts(item, headings, titles):
                if verdict is _Verdict.PROVES:
                    fixed.add(cve)
                elif verdict is _Verdict.CANCELS:
                    fixed.discard(cve)
    return sorted(fixed, key=lambda cve: [int(part) for part in cve.split("-")[1:]], reverse=True)[:MAX_FIXES]


def _items(entry: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each item of an entry as one line, with the items under which it is indented."""
    items: list[tuple[int, list[str]]] = []
    for line in entry.partition("\n -- ")[0].expandtabs().splitlines():
        if bullet := _BULLET.match(line):
            items.append((len(bullet[1]) * 2 + (bullet[0][-2] != "*"), [line[bullet.end() :]]))
        elif items:
            items[-1][1].append(line)
    above: list[tuple[int, str]] = []
    for depth, lines in items:
        item = _IDS.sub(_written_out, " ".join(" ".join(lines).lower().split()))
        above = [one for one in above if one[0] < depth]
        yield item, [heading for _, heading in above]
        above.append((depth, item))


def _written_out(ids: re.Match[str]) -> str:
    year, full = ids[1], []
    for other_year, number in _NUMBER.findall(f"{ids[2]} {ids[3]}"):
        year = other_year or year
        full.append(f"CVE-{year}-{number}")
    return ", ".join(full)


def _verdicts(item: str, headings: list[str], titles: dict[str, list[str]]) -> Iterator[tuple[str, _Verdict]]:
    """Yield what an item says of each CVE that it names, or whose fix it reverts or restores by its title.

    ``titles`` has the CVEs of the fixes so far, and gets those of this item.
    """
    context = " ".join(_clauses(heading)[-1] for heading in headings)
    inherited, quotes = _signs(context), iter(_QUOTED.findall(item))
    is_cancelled = is_list = _cancels(context)
    # The CVEs of the earlier clauses, and those among them that may be the reason of a revert that follows.
    earlier, discussed = set[str](), set[str]()
    for clause in _clauses(item):
        named = _CVE.findall(clause)
        quoted = [next(quotes, "") for _ in _QUOTED.findall(clause)]
        by_title = [cve for title in quoted for cve in titles.get(title, ())]
        is_cancelled = _cancels(clause) or (is_cancelled and (is_list or not _NEW_CHANGE.match(clause)))
        if is_cancelled:
            is_list = is_list or bool(_BEGINS_LIST.search(clause))
            meant = set() if named else earlier if _REFERS_BACK.match(clause) else discussed
            yield from ((cve, _Verdict.CANCELS) for cve in (*named, *by_title, *meant))
            meant.clear()
            continue
        claims = list(_claims(clause, inherited))
        yield from claims
        if _RESTORES.match(clause):
            yield from ((cve, _Verdict.PROVES) for cve in by_title)
        proven = [cve for cve, verdict in claims if verdict is _Verdict.PROVES]
        if 0 < len(proven) <= MAX_PER_TITLE:
            titles |= dict.fromkeys([*quoted, *_LISTED_TITLE.findall(item if clause == item else "")], proven)
        earlier.update(named)
        if not (proven and _ANNOUNCES.search(clause)):
            discussed.update(named)


def _clauses(item: str) -> list[str]:
    """Split an item; of a quoted title only the IDs remain, since its words describe the code."""
    return _CLAUSE.split(_QUOTED.sub(lambda title: f'"{" ".join(_CVE.findall(title[1]))}"', item))


def _cancels(clause: str) -> bool:
    if _RESTORES.match(clause):
        clause = _PAST.sub("", clause)
    if _STILL_OPEN.search(clause):
        return True
    return bool(_WITHDRAWS.search(clause)) and not (_IS_UPSTREAM.search(clause) and not _NOT_YET.search(clause))


def _signs(text: str) -> set[_Verdict]:
    """Return what the words of a text speak for; a patch that is dropped since upstream has it is only mentioned."""
    signs = {_Verdict.PROVES} if _PROVES.search(text) else set()
    if _ONLY_MENTIONS.search(text) or (_IS_UPSTREAM.search(text) and _WITHDRAWS.search(text)):
        signs.add(_Verdict.MENTIONS)
    return signs


def _claims(clause: str, signs: set[_Verdict]) -> Iterator[tuple[str, _Verdict]]:
    """Judge each CVE by its sentence and the text before it; a later sentence may say who is not affected."""
    for sentence in re.split(r"(?<=\.) ", clause):
        signs = signs | _signs(sentence)
        verdict = _Verdict.PROVES if signs == {_Verdict.PROVES} else _Verdict.MENTIONS
        yield from ((cve, verdict) for cve in _CVE.findall(sentence))
