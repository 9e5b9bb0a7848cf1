"""Client methods for scripts and the keys that sign them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import patch as wire_patch
    from nanny_ops.protocol import signature as wire_signature
else:
    wire_patch = LazyModule("nanny_ops.protocol.patch")
    wire_signature = LazyModule("nanny_ops.protocol.signature")


class ScriptCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for scripts."""

    def add_script(self, name: str, content: str, description: str = "") -> wire_patch.ScriptVersion:
        """Add a script, or return the existing version. Raises ValidationFailed, Forbidden."""
        body = {"name": name, "content": content, "description": description}
        return self._record(
            wire_patch.ScriptVersion, self._json(self._send("POST", "/api/scripts", body=body, repeatable=True))
        )

    def scripts(self, limit: int = PAGE) -> list[wire_patch.ScriptVersion]:
        """List script versions, newest first."""
        return [self._record(wire_patch.ScriptVersion, row) for row in self._every("/api/scripts", {}, limit)]

    def script(self, script_id: str) -> wire_patch.ScriptVersion:
        """Show one version. Raises NotFound."""
        return self._record(wire_patch.ScriptVersion, self._object("GET", f"/api/scripts/{segment(script_id)}"))

    def script_content(self, script_id: str) -> bytes:
        """Return a script as it was added. Raises NotFound."""
        return self._send("GET", f"/api/patches/{segment(script_id)}/script", repeatable=True).content

    def sign_script(self, script_id: str, key_id: str, signature: str) -> list[str]:
        """Add a signature and return the names of all keys that have signed. Raises NotFound, ValidationFailed."""
        path = f"/api/scripts/{segment(script_id)}/signatures"
        body = {"key_id": key_id, "signature": signature}
        signed = self._fields(self._send("POST", path, body=body, repeatable=True), "signatures")
        return [signature["key_id"] for signature in signed["signatures"]]

    def signing_keys(self) -> list[wire_signature.SigningKeyEntry]:
        """List the keys that may sign scripts, oldest first."""
        return self._records(wire_signature.SigningKeyEntry, "/api/signing-keys")

    def add_signing_key(self, public_key: str, name: str, team_id: str = "") -> wire_signature.SigningKeyEntry:
        """Add a public key. Raises ValidationFailed, Forbidden, Conflict."""
        body = {"public_key": public_key, "name": name, "team_id": team_id}
        return self._record(
            wire_signature.SigningKeyEntry,
            self._json(self._send("POST", "/api/signing-keys", body=body, repeatable=True)),
        )

    def retire_signing_key(self, key_id: str) -> wire_signature.SigningKeyEntry:
        """Retire a key permanently. Raises NotFound, Forbidden, Conflict."""
        return self._record(
            wire_signature.SigningKeyEntry, self._object("POST", f"/api/signing-keys/{segment(key_id)}/retire")
        )

    def endorse_signing_key(self, key_id: str, by: str, signature: str) -> wire_signature.SigningKeyEntry:
        """Add one key's endorsement of another. Raises NotFound, Forbidden, ValidationFailed."""
        path, body = f"/api/signing-keys/{segment(key_id)}/endorsements", {"key_id": by, "signature": signature}
        return self._record(
            wire_signature.SigningKeyEntry, self._json(self._send("POST", path, body=body, repeatable=True))
        )
