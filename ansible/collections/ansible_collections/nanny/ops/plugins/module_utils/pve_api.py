# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A client of the Proxmox VE API for user administration, based on proxmoxer."""

from __future__ import annotations

import hashlib
import re
import socket
import ssl
import traceback
from urllib.parse import urlsplit

from ansible_collections.nanny.ops.plugins.module_utils import text
from ansible_collections.nanny.ops.plugins.module_utils.pve_access import CurrentAccess

try:
    import requests
    from proxmoxer.backends.https import JsonSerializer
    from proxmoxer.core import ProxmoxResource, ResourceException
    from requests.adapters import HTTPAdapter
    from urllib3.util.ssl_ import create_urllib3_context

    MISSING = None
except ImportError:
    MISSING = traceback.format_exc()
    HTTPAdapter = object

#: Request timeout in seconds; without quorum a change is refused only after 9 s.
TIMEOUT = 30
PEM = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
ADVICE = {
    401: "Check the administrator's password or token.",
    403: "The administrator needs Sys.Modify on /access, User.Modify on /access/groups, Realm.AllocateUser on "
    "/access/realm/pve and Permissions.Modify on /, as root@pam and the role Administrator have them.",
}


class PveError(Exception):
    """Proxmox VE refused or is unreachable."""


class Refused(PveError):
    """Proxmox VE returned an error."""

    def __init__(self, message, status):
        super().__init__(message)
        self.status = status


class _VerifyingAdapter(HTTPAdapter):
    """Checks a certificate as curl does, or by its SHA-256 in hex alone.

    Python 3.13 is stricter than OpenSSL by default, and CAs that Proxmox VE made before April 2026 have no keyUsage.
    """

    def __init__(self, fingerprint):
        self._fingerprint = fingerprint
        super().__init__()

    def init_poolmanager(self, *args, **given):
        """Apply the TLS settings to direct connections."""
        super().init_poolmanager(*args, **given, **self._settings())

    def proxy_manager_for(self, *args, **given):
        """Apply the TLS settings to connections through a proxy."""
        return super().proxy_manager_for(*args, **given, **self._settings())

    def _settings(self):
        if self._fingerprint:
            return {"assert_fingerprint": self._fingerprint}
        context = create_urllib3_context()
        context.verify_flags |= getattr(ssl, "VERIFY_X509_PARTIAL_CHAIN", 0)  # Python 3.10 has it
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return {"ssl_context": context}


class _Session:
    """The session for proxmoxer; ``headers`` authenticate the requests.

    proxmoxer's own session does not allow choosing how certificates are verified during a password login.
    """

    def __init__(self, host, port, verify):
        known = _read_certificates(verify) if isinstance(verify, str) else []
        certificate = _server_certificate(host, port) if known else None
        fingerprint = hashlib.sha256(certificate).hexdigest() if certificate in known else None
        self.headers = {"Accept": "application/json"}
        self._verify = False if fingerprint else verify
        self._session = requests.Session()
        self._session.auth = self._sign
        if verify:
            self._session.mount("https://", _VerifyingAdapter(fingerprint))

    def request(self, method, url, data=None, params=None):
        """Send one request."""
        return self._session.request(method, url, data=data, params=params, verify=self._verify, timeout=TIMEOUT)

    def _sign(self, request):
        request.headers.update(self.headers)
        return request


class Pve:
    """A client for one API; all methods raise PveError with advice."""

    def __init__(self, url, user, password=None, token_id=None, token_secret=None, verify=True):
        """Connect and authenticate; ``verify`` is a boolean or the path of a file with trusted certificates.

        The file holds CAs in PEM, or certificates of nodes, which are accepted for any name.
        """
        parts = urlsplit(url)
        if parts.scheme != "https" or not parts.hostname or parts.username:
            raise PveError("'%s' is not a valid API address; write https://node:8006." % url)
        host, port = "[%s]" % parts.hostname if ":" in parts.hostname else parts.hostname, parts.port or 8006
        self.url = "https://%s:%d" % (host, port)
        session = _Session(parts.hostname, port, verify)
        self._api = ProxmoxResource(base_url=self.url + "/api2/json", session=session, serializer=JsonSerializer())
        if token_id:
            session.headers["Authorization"] = "PVEAPIToken=%s!%s=%s" % (user, token_id, token_secret)
        else:
            session.headers.update(self._log_in(user, password))

    def _log_in(self, user, password):
        """Log in with a password and return the authentication headers."""
        try:
            ticket = self.ask("post", "access/ticket", username=user, password=password)
        except Refused as error:
            if error.status != 401:
                raise
            raise PveError("%s refused the administrator's login. %s" % (self.url, ADVICE[401])) from None
        if ticket.get("NeedTFA"):
            raise PveError("%s has a second factor: use a token of that user instead of the password." % user)
        return {"Cookie": "PVEAuthCookie=" + ticket["ticket"], "CSRFPreventionToken": ticket["CSRFPreventionToken"]}

    def ask(self, method, path, /, **given):
        """Return the data of a call."""
        return self._translate_errors(method.upper(), path, lambda: getattr(self._api(path), method)(**given))

    def release(self):
        """Return the release, such as 9.2."""
        return str(self.ask("get", "version")["release"])

    def read_access(self, user, token, roles):
        """Return the current state of a user, its token and its roles."""
        listed = {row["roleid"]: _split_list(row.get("privs")) for row in self.ask("get", "access/roles")}
        exists = any(row["userid"] == user for row in self.ask("get", "access/users"))
        account = self.ask("get", "access/users/%s" % user) if exists else None
        tokens = dict((account or {}).get("tokens") or {})
        principals = (user, "%s!%s" % (user, token))
        rows = [
            (row["path"], row["roleid"], int(row.get("propagate", 1)), row["ugid"])
            for row in self.ask("get", "access/acl")
            if row["ugid"] in principals and row["type"] in ("user", "token")
        ]
        return CurrentAccess(
            {name: listed.get(name) for name in roles},
            account,
            tokens.pop(token, None),
            sorted(rows),
            sorted(tokens),
        )

    def _translate_errors(self, method, path, request):
        try:
            return request()
        except ResourceException as error:
            raise Refused(_error_message(method, path, error), error.status_code) from None
        except requests.exceptions.SSLError as error:
            hint = "Its certificate is not trusted: supply it, or the cluster's CA, /etc/pve/pve-root-ca.pem."
            raise PveError("No answer from %s: %s. %s" % (self.url, _cause(error), hint)) from None
        except requests.exceptions.RequestException as error:
            raise PveError("No answer from %s: %s." % (self.url, _cause(error))) from None


def _read_certificates(file):
    """Return the certificates of a file."""
    try:
        with open(file, "rb") as opened:
            certificates = [
                ssl.PEM_cert_to_DER_cert(block) for block in PEM.findall(text.decode(text.pem(opened.read())))
            ]
    except (OSError, ValueError) as error:
        raise PveError("The certificates in %s cannot be read: %s." % (file, error)) from None
    if not certificates:
        raise PveError("There is no PEM certificate in %s." % file)
    return certificates


def _server_certificate(host, port):
    """Return a server's certificate without verifying it, None if it does not respond."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with socket.create_connection((host, port), TIMEOUT) as plain, context.wrap_socket(plain) as wrapped:
            return wrapped.getpeercert(binary_form=True)
    except OSError:
        return None


def _split_list(text):
    return [word for word in (text or "").split(",") if word]


def _cause(error):
    return getattr(error.args[0], "reason", error) if error.args else error


def _error_message(method, path, error):
    details = "; ".join("%s: %s" % pair for pair in sorted((error.errors or {}).items()) if error.status_code == 400)
    content = str(error.content).strip()
    parts = ["%s /%s: %d %s" % (method, path, error.status_code, content + ("" if content[-1:] in ".!?" else "."))]
    return " ".join(part for part in [*parts, details, ADVICE.get(error.status_code, "")] if part)
