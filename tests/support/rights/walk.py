"""Send one request as several principals, and report who was treated wrongly."""

import re
from collections.abc import Collection

from tests.support.rights.site import OURS, PRINTED, TEAM, Site
from tests.support.rights.table import OUTPUT_READERS, READERS, STRANGERS
from tests.support.rights.valid_requests import Request, content_of, value_of

#: Requests about what the team does not have (a signed order, a drain, a proposal, a suspect, an item of the
#: overview): those who may get 404.
WITHOUT_OBJECT = "/agent-schedule/|/drains/|/actions/|{exception_id}/targets/|/overview/seen/"
#: The role is checked only once the suspect is found; ``test_hold_list.py`` has one.
SUSPECT = "{exception_id}/targets/"
ENDING = r"^/api/(patches|orders|playbook-runs)/"


def send(site: Site, who: str, method: str, url: str, request: Request) -> tuple[int, str]:
    """Return the status and the text of a response; being sent to the sign-in page counts as 401."""
    headers = {"Accept": "application/json, text/event-stream"} if url == "/mcp" else {}
    headers |= {"Authorization": f"Bearer {site.tokens[who]}"} if site.tokens[who] else {}
    site.plane.http.cookies.clear()
    with site.plane.http.stream(method, url, headers=headers, **request) as answer:
        # Only the streams of these orders end; the others would be read for ever.
        is_endless = "event-stream" in answer.headers.get("content-type", "") and not re.search(ENDING, url)
        text = "" if is_endless else answer.read().decode(errors="replace")
    if asked := re.search(r'name="_answer" value="(\w+)">Confirm<', text):
        return send(site, who, method, url, {"data": request["data"] | {"_answer": asked[1]}})
    must_sign_in = "/sign-in" in answer.headers.get("location", "") or (url == "/device" and 'name="password"' in text)
    return 401 if must_sign_in else answer.status_code, text


def leaks(who: str, text: str, sent: str) -> list[str]:
    """Return what a response shows that a principal must not see."""
    is_outside = who in {*STRANGERS, "nobody", "disabled", "revoked agent", "enrolment token"}
    names = [name for name in re.findall(rf"{OURS}[\w-]*", text) if is_outside and name not in sent]
    return names + [PRINTED] * (PRINTED in text and who not in OUTPUT_READERS)


def wrong_answers(
    site: Site, method: str, path: str, allowed: Collection[str], callers: Collection[str]
) -> dict[str, object]:
    """Return the callers who got through although they may not, were refused although they may, or saw too much."""
    url = re.sub("{.*?}", lambda parameter: value_of(site, method, path, parameter), path)
    request = content_of(site, method, path, url)
    sent = f"{url} {request}"
    is_ours = bool(
        re.search(r"{(?!name|cve_id|session_id|chat_id)", path) or re.search(f"{TEAM}|{site.agent}|thread_", sent)
    )
    wrong = {}
    # Those who may not go first: if one of them changed something, the request would be used up.
    for who in sorted(callers, key=lambda who: who in allowed):
        if who in STRANGERS and not is_ours and method != "GET":
            continue  # it would act in its own team
        status, text = send(site, who, method, url, request)
        if who in allowed:
            is_first = who == next(one for one in callers if one in allowed) and not re.search(WITHOUT_OBJECT, path)
            # The first shows that the request is valid; the others may find it used up.
            is_right = status < 400 or status == 409 or (status in {400, 404, 422} and not is_first and method != "GET")
        else:
            # Where those who may get 404, that status does not show that a member of the team was refused.
            is_in_doubt = status == 404 and who in READERS and re.search(WITHOUT_OBJECT, path) and SUSPECT not in path
            is_refused = status in {401, 403, 404} and not is_in_doubt
            is_right = is_refused or (who in STRANGERS and not is_ours and status < 400)
        if not is_right or leaks(who, text, sent):
            wrong[who] = (status, leaks(who, text, sent) or " ".join(text.rpartition("<main")[2].split())[:200])
    if path in {"/api/pause", "/console/pause"}:  # the other routes share the teams
        for who in callers:
            send(site, who, "DELETE", "/api/pause", {})
    return wrong
