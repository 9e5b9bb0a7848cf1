# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The HTTP client that all plugins of this collection use for the control plane.

It does not depend on AnsibleModule, so inventory, lookup and callback plugins use it too. Redirects are not followed,
and tokens are sent unencrypted only on loopback.
"""

from __future__ import annotations

import json
import os
import random
import re
import ssl
import time
from email.utils import parsedate_to_datetime
from urllib.error import HTTPError, URLError
from urllib.parse import quote, urlencode, urlsplit

from ansible.module_utils import urls
from ansible.module_utils.urls import Request
from ansible_collections.nanny.ops.plugins.module_utils import text
from ansible_collections.nanny.ops.plugins.module_utils.calls import CALLS

#: Statuses of temporary failures.
TRANSIENT = frozenset({408, 425, 429, 500, 502, 503, 504})
#: Statuses of requests that were not processed, so that even non-idempotent ones may be retried.
NOT_PROCESSED = frozenset({425, 429, 503})
#: First and maximum delay between attempts in seconds; it doubles each time.
FIRST_PAUSE, MAX_PAUSE = 1.0, 32.0
#: Maximum size of a response in bytes.
CAP = 64 * 1024 * 1024
#: Rows per request.
PAGE = 500
LOOPBACK = ("localhost", "127.0.0.1", "::1")
#: Advice for an error, by its status.
ADVICE = {
    401: "Set 'token' or NANNY_TOKEN to a valid token; 'nanny-ops token add' creates one. "
    "To renew a token file, run nanny.ops.site again.",
    403: "The token lacks a required scope, or its owner a role; 'nanny-ops token list' shows the scopes.",
    404: "Check the name, and that it belongs to a team of the token's owner.",
    409: "Check what already exists, or wait until it has ended.",
    429: "Send fewer requests, or use fewer forks.",
    503: "Wait until the control plane is ready; see GET /health/ready.",
}
SIGN_IN = "If a proxy asks for its own sign-in, let /api and /health pass without it."
ADDRESS = "Check the URL with its port and path, and that the proxy passes this path on."
PROXMOX = "Use the address of the control plane, which 'nanny-ops join' shows; its usual port is 8443."
DOWN = "Check that the control plane runs, and that the proxy reaches it."
#: Advice for a response that is not the control plane's, by its status.
PROXY_ADVICE = {
    401: SIGN_IN,
    403: SIGN_IN,
    404: ADDRESS,
    405: ADDRESS,
    407: SIGN_IN,
    413: "Raise the proxy's limit of a body (nginx: client_max_body_size).",
}


class ControlPlaneError(Exception):
    """The control plane refused or is unreachable; ``status`` is 0 if there was no response."""

    def __init__(self, message, status=0, code="", details=None):
        """Store the message and the machine-readable fields."""
        super().__init__(message)
        self.status, self.code, self.details = status, code, details or {}

    def to_result(self):
        """Return the fields that a module reports beside the message."""
        return {"status": self.status, "code": self.code, "details": self.details}


def make_context(**given):
    """Return Ansible's TLS context; by default Python 3.13 refuses private CAs without keyUsage."""
    context = urls.make_context(**given)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


class Opener:
    """Opens URLs as Ansible does, but reuses one TLS context, which takes 30 ms to create."""

    def __init__(self, ca_file=None, validate_certs=True):
        """Store the settings; the context is created on first use."""
        self._ca_file, self._validate_certs, self._context = ca_file, validate_certs, None

    def __call__(self, url, method, **options):
        """Return a response. Raises OSError, HTTPError and URLError."""
        if self._context is None:
            self._context = self._make_context(url.startswith("https:"))
        return Request().open(method, url, context=self._context, **options)

    def _make_context(self, is_encrypted):
        if is_encrypted:
            try:
                with text.readable(self._ca_file) as ca_file:
                    return make_context(cafile=ca_file, validate_certs=self._validate_certs)
            except (OSError, ValueError) as error:  # includes SSLError
                if not self._ca_file:
                    raise
                problem = "The CA file %s cannot be used: %s." % (
                    self._ca_file,
                    getattr(error, "strerror", None) or error,
                )
                advice = "Set 'ca_file' to a copy of the control plane's /etc/nanny-ops/tls/ca.pem."
                raise ControlPlaneError("%s %s" % (problem, advice), code="unreachable") from None
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # trusts nobody: redirects are not followed


class ControlPlane:
    """A client for one control plane and one token."""

    def __init__(
        self,
        url,
        token,
        ca_file=None,
        validate_certs=True,
        timeout=30,
        tries=5,
        transport=None,
        sleep=time.sleep,
        jitter=random.random,
        clock=time.monotonic,
    ):
        """Store the URL and the token; ``timeout`` is per attempt, in seconds.

        Raises ControlPlaneError for a URL that is unsafe for a token.
        """
        self.url = _check_url(url)
        self._token, self._timeout, self._tries = token, timeout, tries
        self._transport = transport or Opener(ca_file, validate_certs)
        self._sleep, self._jitter, self.clock = sleep, jitter, clock

    def ask(self, name, body=None, query=None, key="", repeat=None, **places):
        """Make a call of the catalogue and return its response; ``places`` are the path parameters.

        ``key`` is an Idempotency-Key. ``repeat`` says whether the call is idempotent and may be retried after a lost
        response; by default that holds for calls with a key and for all methods but POST.
        """
        return self._decode(self._call(name, body, query, key, repeat, places))

    def text(self, name, query=None, **places):
        """Like :meth:`ask`, for a plain-text response."""
        return self._call(name, None, query, "", None, places).decode("utf-8", "replace")

    def every(self, listing, most=None, page=PAGE, places=None, **query):
        """Return at most ``most`` rows of a list, ``page`` per request.

        ``places`` are the path parameters.
        """
        rows, total = [], 1
        while len(rows) < (total if most is None else min(most, total)):
            limit = page if most is None else min(page, most - len(rows))
            body = self.ask(listing, query=dict(query, limit=limit, offset=len(rows)), **(places or {}))
            if not body["items"]:
                break
            rows += body["items"]
            total = body["total"]
        return rows

    def _call(self, name, body, query, key, repeat, places):
        call = CALLS[name]
        given = {which: value for which, value in (query or {}).items() if value is not None}
        unknown = sorted(set(given).difference(call.query)) + sorted(set(body or ()).difference(call.sends))
        if unknown:
            raise ControlPlaneError("'%s' does not accept %s." % (name, ", ".join(unknown)))
        path = call.path.format(**{place: segment(value) for place, value in places.items()})
        headers = {"Idempotency-Key": key} if key else {}
        retry = bool(key) or call.method != "POST" if repeat is None else repeat
        return self.raw(call.method, path, given, body, headers, retry)

    def raw(self, method, path, query=None, body=None, headers=None, repeat=True):
        """Return the body of a response. Raises ControlPlaneError when retries are exhausted or pointless."""
        url = self.url + path + _query(query)
        data = None if body is None else json.dumps(body).encode()
        sent = {"Accept": "application/json", "Authorization": "Bearer " + self._token, **(headers or {})}
        if data is not None:
            sent["Content-Type"] = "application/json"
        for tried in range(1, self._tries + 1):
            try:
                return self._send_once(method, url, data, sent)
            except HTTPError as http_error:
                error, retry, after = (
                    _refusal(method, path, http_error),
                    _may_repeat(http_error.code, repeat),
                    _retry_after(http_error),
                )
            except (URLError, OSError, ValueError) as os_error:
                error, retry, after = self._unreachable(os_error), repeat or _never_sent(os_error), None
            if not retry or tried == self._tries:
                raise error
            self._sleep(_pause(tried, after, self._jitter()))
        raise ControlPlaneError("'tries' must be at least 1.")

    def _send_once(self, method, url, data, headers):
        answer = self._transport(
            url,
            data=data,
            headers=headers,
            method=method,
            timeout=self._timeout,
            follow_redirects="none",
            use_proxy=not _is_loopback(self.url),
            http_agent="nanny.ops",
        )
        content = answer.read(CAP + 1)
        if len(content) > CAP:
            raise ValueError("the response has more than %d bytes" % CAP)
        if answer.headers.get("Content-Type", "").lower().startswith("text/html"):
            raise ControlPlaneError("%s: %s" % (self.url, explain(answer.status, answer.headers, content)))
        return content

    def _decode(self, raw):
        try:
            return json.loads(raw) if raw else {}
        except ValueError as error:
            raise ControlPlaneError(
                "%s did not respond with JSON. Is this a control plane of nanny-ops? %s" % (self.url, SIGN_IN)
            ) from error

    def _unreachable(self, error):
        reason = getattr(error, "reason", None) or error
        hint = "Check that it is running and reachable from this host."
        if "CERTIFICATE_VERIFY_FAILED" in str(reason):
            hint = "Its certificate is not trusted here: set 'ca_file' to the CA that signed it."
        return ControlPlaneError("No answer from %s: %s. %s" % (self.url, reason, hint), code="unreachable")


def control_plane(options):
    """Return a client for the options. Raises ControlPlaneError for an invalid option."""
    options = with_token_file(options)
    if not options.get("token"):
        raise ControlPlaneError(
            "A token is required: set NANNY_TOKEN and NANNY_URL, or run nanny.ops.site as this user, which writes a "
            "token file for its inventory. A module also takes 'token' or 'token_file'."
        )
    if options["request_timeout"] < 1 or options["request_tries"] < 1:
        raise ControlPlaneError("'request_timeout' and 'request_tries' must be at least 1.")
    ca_file = options["ca_file"]
    if ca_file and str(options["url"]).startswith("https:") and not os.path.exists(ca_file):
        raise ControlPlaneError("There is no file %s: correct 'ca_file' or NANNY_CA_FILE." % ca_file)
    return ControlPlane(
        options["url"],
        options["token"],
        ca_file=ca_file,
        validate_certs=options["validate_certs"],
        timeout=options["request_timeout"],
        tries=options["request_tries"],
    )


def with_token_file(options):
    """Return the options with the URL, the token and the CA of the token file. Raises ControlPlaneError.

    A token in the options wins, and the file is then not read. The file's token is sent only to the file's URL.
    """
    path = options.get("token_file")
    if options.get("token") or not path:
        return options
    try:
        stored = json.loads(text.read(path))
    except OSError as error:
        raise _token_file_error(path, "cannot be read: %s" % error.strerror) from None
    except json.JSONDecodeError:
        raise _token_file_error(path, "is not JSON") from None
    except ValueError as error:
        raise _token_file_error(path, "cannot be read: %s" % error) from None
    values = [stored.get(name, "") for name in ("url", "token", "ca_file")] if isinstance(stored, dict) else [None]
    if not (all(isinstance(value, str) and value.isprintable() for value in values) and all(values[:2])):
        raise _token_file_error(path, "has no valid 'url' and 'token'")
    url, token, ca_file = values
    if (options.get("url") or url).rstrip("/") != url.rstrip("/"):
        raise _token_file_error(path, "is for %s, but 'url' or NANNY_URL names another control plane" % url)
    ca_file = options.get("ca_file") or (ca_file and os.path.join(os.path.dirname(path), ca_file)) or None
    return dict(options, url=url, token=token, ca_file=ca_file)


def _token_file_error(path, problem):
    advice = "Run nanny.ops.site to write it again, unset NANNY_TOKEN_FILE, or set NANNY_URL and NANNY_TOKEN."
    return ControlPlaneError("The token file %s %s. %s" % (path, problem, advice), code="token_file")


def segment(value):
    """Quote a value as one path segment."""
    return quote(str(value), safe="")


def _check_url(url):
    if not url:
        raise ControlPlaneError("The control plane's URL is required: set 'url' or NANNY_URL.")
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ControlPlaneError("'%s' is not an address such as https://ops.example.com:8443." % url)
    if parts.username or parts.password:
        raise ControlPlaneError("The address contains a password; remove it and use a token.")
    if parts.scheme == "http" and parts.hostname not in LOOPBACK:
        raise ControlPlaneError("A token must not be sent unencrypted: use https:// for %s." % parts.hostname)
    return url.rstrip("/")


def _is_loopback(url):
    return urlsplit(url).hostname in LOOPBACK


def _query(query):
    given = {name: _query_value(value) for name, value in (query or {}).items() if value is not None}
    return "?" + urlencode(given) if given else ""


def _query_value(value):
    return ("true" if value else "false") if isinstance(value, bool) else value


def _may_repeat(status, repeat):
    return status in (TRANSIENT if repeat else NOT_PROCESSED)


def _never_sent(error):
    return isinstance(getattr(error, "reason", error), ConnectionRefusedError)


def _retry_after(response):
    """Return the seconds of Retry-After: a number, or a date relative to the response's Date."""
    headers = response.headers or {}
    after = headers.get("Retry-After", "")
    if after.isdigit():
        return float(after)
    until = _instant(after)
    return None if until is None else max(0.0, until - (_instant(headers.get("Date", "")) or time.time()))


def _instant(date):
    try:
        return parsedate_to_datetime(date).timestamp()
    except (ValueError, TypeError, OverflowError):
        return None


def _pause(tried, after, jitter):
    if after is not None:
        return min(MAX_PAUSE, after) + jitter
    return min(MAX_PAUSE, FIRST_PAUSE * 2 ** (tried - 1)) * (0.5 + jitter / 2)


def explain(status, headers, body):
    """Say what has answered in place of the control plane, whose API never redirects and never answers with a page."""
    server = _plain(headers.get("server", ""))[:40]
    if server.startswith("pve-api-daemon"):
        return "Proxmox VE itself answered %d, in place of the control plane. %s" % (status, PROXMOX)
    begin = "Something in front of the control plane, or in its place, answered %d" % status
    if server:
        begin += " (server: %s)" % server
    if 300 <= status < 400:
        # The query of a sign-in portal may carry a token.
        target = _plain(re.sub(r"(?<=//)[^/]*@|[?#;].*", "", headers.get("location", "")[:2000])) or "nowhere"
        return "%s, a redirect to %s. If the control plane is there, use that address. %s" % (begin, target, SIGN_IN)
    title = re.search(rb"(?i)<title[^>]{0,100}>([^<]{1,200})<", body[:8192])
    name = " '%s'" % _plain(title[1].decode(errors="replace")) if title else ""
    if re.search(rb"(?i)type=.?password", body[:65536]):
        return "%s with the login page%s. %s" % (begin, name or " of another program", SIGN_IN)
    is_json = "json" in headers.get("content-type", "")
    page = "with the page" + name if name else "with JSON of another program" if is_json else "without JSON"
    return "%s %s. %s" % (begin, page, PROXY_ADVICE.get(status, DOWN if status >= 500 else ADDRESS + " " + SIGN_IN))


def _plain(given):
    return "".join(filter(str.isprintable, " ".join(given.split())))[:200]


def _refusal(method, path, response):
    """Return an error with the control plane's message and advice, or with what has answered in its place."""
    content = b""
    try:
        content = response.read(CAP)
        error_body = json.loads(content)
        if not isinstance(error_body, dict):  # it names no other program
            error_body = {"error": ""}
    except (ValueError, OSError):
        error_body = None
    if not (isinstance(error_body, dict) and "error" in error_body) or response.code < 400:
        reason = explain(response.code, response.headers or {}, content)
        return ControlPlaneError("%s %s: %d. %s" % (method, path, response.code, reason), response.code)
    error = error_body["error"]
    if isinstance(error, dict):  # the nested form, for operators
        message, code, details = error.get("message", ""), error.get("code", ""), error.get("details")
    else:  # the flat form, for agents
        message, code, details = error_body.get("error_description", ""), error or "", error_body.get("details")
    parts = ["%s %s: %d." % (method, path, response.code), message, ADVICE.get(response.code, "")]
    return ControlPlaneError(" ".join(part for part in parts if part), response.code, code, details)
