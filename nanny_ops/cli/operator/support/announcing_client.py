"""The client of all commands. It names the losses and the team of each request, so that no command has to."""

from collections.abc import Mapping
from typing import Any, cast
from urllib.parse import unquote, urlencode

import httpx

from nanny_ops.cli.terminal import losses
from nanny_ops.cli.terminal.table import warn
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.loss import UNKNOWN, Loss, LossRequest
from nanny_ops.protocol.team import DEFAULT_TEAM_HEADER, LEFT_OUT_HEADER

#: Fields that say nothing about a loss, and are sent only once.
SECRETS = frozenset({"password", "current_password", "code"})


class AnnouncingClient(Client):
    """Asks the control plane what a request loses before it sends that request."""

    _has_named_team = False

    def _send(self, method: str, path: str, **parts: Any) -> httpx.Response:
        answer = self._send_announced(method, path, **parts)
        if (team := answer.headers.get(DEFAULT_TEAM_HEADER)) and not self._has_named_team:
            self._has_named_team, others = True, unquote(answer.headers.get(LEFT_OUT_HEADER, ""))
            scope = f"This applies only to the team {unquote(team)}, not to {others}."
            warn(f"{scope} For another team, run 'nanny-ops --team TEAM ...'.")
        return answer

    def _send_announced(self, method: str, path: str, **parts: Any) -> httpx.Response:
        if method == "GET":
            return super()._send(method, path, **parts)
        body = parts["body"] if isinstance(parts.get("body"), Mapping) else {}
        request = LossRequest(
            method=cast("Any", method),
            path=f"{path}?{urlencode(parts['query'])}" if parts.get("query") else path,
            body={name: value for name, value in body.items() if name not in SECRETS},
            keep=not losses.IS_DRY_RUN.get(),
        )
        if losing_acts.find(request) is None:
            return super()._send(method, path, **parts)
        with losses.announced(self._losses_of(request)):
            return super()._send(method, path, **parts)

    def _losses_of(self, request: LossRequest) -> list[Loss]:
        """Return the losses. Only a dry run fails here; otherwise the request itself reports an error."""
        try:
            found = self.losses(request)
        except NannyError as error:
            if losses.IS_DRY_RUN.get():
                raise
            return [_unknown(error.message)]
        return [_unknown(found.refusal)] if found.refusal else found.losses


def _unknown(reason: str) -> Loss:
    if losses.IS_DRY_RUN.get():
        raise Conflict(reason)
    text = f"It is not known what this removes or replaces, and no copy is kept. {reason}"
    return Loss(code=UNKNOWN, text=text)
