"""Client methods for people's accounts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.client.response import decode_list
from nanny_ops.errors import NotFound

if TYPE_CHECKING:
    from nanny_ops.protocol import user as wire
else:
    wire = LazyModule("nanny_ops.protocol.user")

SECOND_FACTOR = "/api/auth/second-factor"


def ending(*, end_left_behind: bool) -> dict[str, str] | None:
    """Return the query that ends what an account leaves behind."""
    return {"end_left_behind": "true"} if end_left_behind else None


class UserCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for accounts; one's own password and second factor need no admin."""

    def users(self, limit: int, **filters: str) -> list[wire.User]:
        """List accounts by address; the filter is email. Raises Forbidden."""
        return [self._record(wire.User, row) for row in self._every("/api/users", filters, limit)]

    def user(self, email: str) -> wire.User:
        """Show the account of an address. Raises NotFound, Forbidden."""
        users = self.users(1, email=email)
        if not users:
            raise NotFound(f"There is no account for {email}.")
        return users[0]

    def whose(self, email: str) -> tuple[str, bool]:
        """Return the id of an address's account, and whether it is one's own. Raises NotFound, Forbidden."""
        me = self._fields(self._send("GET", "/api/auth/me"), "id", "email")
        if me["email"] == email.strip().lower():  # as addresses are kept
            return str(me["id"]), True
        return self.user(email).id, False

    def add_user(self, body: Mapping[str, Any]) -> wire.User:
        """Create an account; fields as in UserRequest. Raises Conflict, Forbidden, ValidationFailed."""
        return self._record(wire.User, self._json(self._send("POST", "/api/users", body=dict(body))))

    def change_user(self, user_id: str, wanted: Mapping[str, Any], *, end_left_behind: bool = False) -> wire.User:
        """Change an account; fields as in UserChange. Raises NotFound, Forbidden, Conflict."""
        path, query = f"/api/users/{segment(user_id)}", ending(end_left_behind=end_left_behind)
        answer = self._send("PATCH", path, body=dict(wanted), query=query, repeatable=True)
        return self._record(wire.User, self._json(answer))

    def set_password(self, user_id: str, password: str, current: str = "") -> bool:
        """Set a password; changing one's own needs the ``current`` one. Return whether it changed.

        Raises NotFound, Forbidden, ValidationFailed.
        """
        body = {"password": password} | ({"current": current} if current else {})
        path = f"/api/users/{segment(user_id)}/password"
        changed: bool = self._fields(self._send("PUT", path, body=body, repeatable=True), "changed")["changed"]
        return changed

    def second_factor_key(self, email: str, password: str) -> wire.SecondFactorKey:
        """Return a new key for an authenticator app; no token is needed. Raises Unauthorized, Conflict."""
        answer = self._send("POST", f"{SECOND_FACTOR}/key", body={"email": email, "password": password})
        return self._record(wire.SecondFactorKey, self._json(answer))

    def add_second_factor(self, setup_token: str, code: str) -> wire.SecondFactorAdded:
        """Turn a key on with its code. All sessions of the account end, also that of this client.

        Raises Unauthorized, Conflict, ValidationFailed.
        """
        answer = self._send("POST", SECOND_FACTOR, body={"setup_token": setup_token, "code": code})
        return self._record(wire.SecondFactorAdded, self._json(answer))

    def renew_recovery_codes(self, code: str) -> list[str]:
        """Replace one's own recovery codes. Raises Forbidden, Conflict, RateLimited."""
        answer = self._send("POST", f"{SECOND_FACTOR}/recovery-codes", body={"code": code})
        return self._record(wire.RecoveryCodes, self._json(answer)).recovery_codes

    def remove_second_factor(self, code: str) -> None:
        """Remove one's own second factor. Raises Forbidden, Conflict, RateLimited."""
        self._fields(self._send("POST", f"{SECOND_FACTOR}/remove", body={"code": code}), "success")

    def remove_user(self, user_id: str, *, end_left_behind: bool = False) -> wire.User:
        """Remove an account. Raises NotFound, Forbidden, Conflict."""
        answer = self._send("DELETE", f"/api/users/{segment(user_id)}", query=ending(end_left_behind=end_left_behind))
        return self._record(wire.User, self._json(answer))

    def end_left_behind(self, user_id: str) -> list[wire.LeftBehind]:
        """Revoke the tokens and pause the schedules that an account has left behind. Raises Forbidden."""
        answer = self._send("POST", f"/api/users/{segment(user_id)}/end-left-behind", repeatable=True)
        return [self._record(wire.LeftBehind, row) for row in decode_list(answer)]
