"""Manage accounts and their tokens directly in the local database, also before the first ``serve``."""

import os
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import asdict, replace
from types import TracebackType
from typing import Any, Literal, Self, TypeVar

from nanny_ops.cli.terminal import losses
from nanny_ops.client.call import segment
from nanny_ops.control.accounts import second_factor, sessions, tokens, users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.admin import account
from nanny_ops.control.app import open_prepared
from nanny_ops.control.db.audit_actor import CALLER, Caller
from nanny_ops.control.db.database import Tx
from nanny_ops.control.losses import copies, forecast
from nanny_ops.control.losses.describe import access
from nanny_ops.control.losses.describe.context import Context
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.loss import Loss, LossRequest, SavedCopy
from nanny_ops.protocol.text.clock import now
from nanny_ops.protocol.token import TokenRequest
from nanny_ops.protocol.user import LeftBehind, User, UserChange, UserRequest

T = TypeVar("T")


class LocalUsers:
    """The calls of :class:`nanny_ops.client.user.UserCalls` on the store that the environment names."""

    def __enter__(self) -> Self:
        """Open the database, migrated first."""
        self.settings = load(os.environ, {})
        previous = CALLER.set(_local_caller())
        try:
            self._database = open_prepared(self.settings)
        finally:
            CALLER.reset(previous)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the database."""
        self._database.close()

    def users(self, limit: int, **filters: str) -> list[User]:
        """List accounts by address."""
        email = filters.get("email", "")
        return self.within(lambda tx: [self._shown(tx, user) for user in user_store.page(tx, None, limit, 0, email)[0]])

    def user(self, email: str) -> User:
        """Show the account of an address. Raises NotFound."""
        found = self.users(1, email=email)
        if not found:
            raise NotFound(f"There is no account for {email}.")
        return found[0]

    def whose(self, email: str) -> tuple[str, bool]:
        """Return the id of an address's account; nobody is signed in, so it is not one's own. Raises NotFound."""
        return self.user(email).id, False

    def add_user(self, changes: Mapping[str, Any]) -> User:
        """Create an account. Raises Conflict, ValidationFailed."""
        request = UserRequest(**changes)
        hashed = users.hash_password(request.password)
        kept = replace(request, password="")
        return self.within(
            lambda tx: account.to_response(tx, account.add(tx, self.get_person(tx), kept, hashed, now()))
        )

    def change_user(self, user_id: str, wanted: Mapping[str, Any], *, end_left_behind: bool = False) -> User:
        """Change an account. Raises NotFound, Conflict."""
        change = UserChange(**wanted)
        with self.losing("PATCH", f"users/{user_id}?end_left_behind={end_left_behind}", **wanted):
            return self.within(
                lambda tx: self._shown(
                    tx, account.change(tx, self.get_person(tx), user_id, change, now())[0], ends=end_left_behind
                )
            )

    def set_password(self, user_id: str, password: str, _current: str = "") -> bool:
        """Set a password; with access to the database the current one is not needed.

        Raises NotFound, ValidationFailed.
        """
        hashed = users.hash_password(password)
        with self.losing("PUT", f"users/{user_id}/password"):
            self.within(lambda tx: account.set_password(tx, self.get_person(tx), user_id, hashed, now()))
        return True

    def reset_second_factor(self, email: str) -> bool:
        """Remove an account's second factor; return whether it had one. The API has no such call. Raises NotFound."""
        user_id = self.user(email).id
        with losses.announced(self.within(lambda tx: access.second_factor(tx, user_id, email))):
            return self.within(
                lambda tx: second_factor.reset(tx, account.visible(tx, self.get_person(tx), user_id), now())
            )

    def remove_user(self, user_id: str, *, end_left_behind: bool = False) -> User:
        """Remove an account. Raises NotFound, Conflict."""

        def step(tx: Tx) -> User:
            person = self.get_person(tx)
            shown = account.to_response(tx, account.visible(tx, person, user_id))
            account.remove(tx, person, user_id, now())
            return account.with_left_behind(tx, person, shown, now(), ends=end_left_behind)

        with self.losing("DELETE", f"users/{user_id}?end_left_behind={end_left_behind}"):
            return self.within(step)

    def end_left_behind(self, user_id: str) -> list[LeftBehind]:
        """Revoke the tokens and pause the schedules that an account has left behind."""
        with self.losing("POST", f"users/{segment(user_id)}/end-left-behind"):
            return self.within(lambda tx: account.end_left_behind(tx, self.get_person(tx), user_id, now()))

    def saved_copies(self, limit: int) -> list[SavedCopy]:
        """Return the copies that can be restored, newest first."""
        return self.within(lambda tx: copies.page(tx, self.get_person(tx), limit, 0, now())[0])

    def restore_copy(self, key: str) -> SavedCopy:
        """Bring an object back as it was. Raises NotFound, Conflict."""
        with self.losing("POST", f"saved-copies/{segment(key)}/restore"):
            return self.within(lambda tx: copies.restore(tx, self.get_person(tx), key, now()))

    def losing(
        self, method: Literal["POST", "PUT", "PATCH", "DELETE"], path: str, **body: Any
    ) -> AbstractContextManager[None]:
        """Surround an act with the losses of the request to the API that does the same."""
        request = LossRequest(method=method, path=f"/api/{path}", body=body, keep=not losses.IS_DRY_RUN.get())

        def describe(tx: Tx) -> list[Loss]:
            found = forecast.of(Context(tx, self.get_person(tx), self.settings, now(), request))
            if found.original and request.keep:
                copies.keep(tx, found.original, now())
            return found.losses

        return losses.announced(self.within(describe))

    def _shown(self, tx: Tx, user: user_store.User, *, ends: bool = False) -> User:
        return account.with_left_behind(tx, self.get_person(tx), account.to_response(tx, user), now(), ends=ends)

    def get_person(self, tx: Tx) -> Person:
        """Return the acting principal, with access to all teams or to the chosen one."""
        return account.local(tx, os.environ.get("NANNY_TEAM", ""))

    def within(self, run: Callable[[Tx], T]) -> T:
        """Run a function in the store on behalf of the local user."""
        previous = CALLER.set(_local_caller())
        try:
            return self._database.write_now(run)
        finally:
            CALLER.reset(previous)


def add_token(email: str, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create an operator's token that acts for a user and return it with its secret.

    Raises NotFound, ValidationFailed, Forbidden.
    """
    if body.get("agent_id"):
        raise ValidationFailed("To create a token for an agent, sign in and omit --as.")
    with LocalUsers() as opened:
        return opened.within(lambda tx: _add_token(tx, email, TokenRequest(**body)))


def _add_token(tx: Tx, email: str, request: TokenRequest) -> dict[str, Any]:
    user = user_store.by_email(tx, email)
    if user is None or user.disabled:
        raise NotFound(f"There is no account for {email} that may sign in.")
    at = now()
    return asdict(tokens.issued(tokens.add(tx, sessions.as_person(tx, user), request, at), at))


def _local_caller() -> Caller:
    return Caller("local", f"uid-{os.getuid()}", os.environ.get("SUDO_USER", ""))
