"""Client methods for one's own session, and about machines awaiting approval."""

from typing import Any

from nanny_ops.client.call import Calls


class EnrollmentCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for a code that a machine shows, and about its own token."""

    def me(self) -> dict[str, Any]:
        """Show the token's account. Raises Unauthorized."""
        return self._object("GET", "/api/auth/me", "email")

    def logout(self) -> None:
        """End the session to which the token belongs. Raises Unauthorized."""
        self._send("POST", "/api/auth/logout")

    def waiting(self, code: str) -> dict[str, Any]:
        """Show the details of the machine that requested this code. Raises NotFound, Conflict, Forbidden."""
        answer = self._send("GET", "/api/auth/device", query={"user_code": code}, repeatable=True)
        return self._fields(answer, "claimed")

    def decide(self, code: str, *, allow: bool, team: str = "") -> None:
        """Approve or deny the machine with this code. Raises NotFound, Conflict, Forbidden."""
        body = {"action": "authorize" if allow else "deny", "user_code": code}
        self._send("POST", "/api/auth", body=body | ({"team_id": team} if allow and team else {}))
