"""Endpoints that change users and permissions. All fail without quorum."""

import uuid
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.access import Grant, Token, User

#: Seconds that the cluster's lock is waited for.
WAITING = 9.0


def _begin_change(api: Api, failed: str = "") -> None:
    if not api.cluster.quorate:
        raise Refusal(500, f"{failed}cfs-lock 'file-user_cfg' error: no quorum!", delay=WAITING)
    api.access.invalid_grants.clear()


def add_user(api: Api, call: Call) -> None:
    """Add a user. Raises Refusal."""
    _begin_change(api)
    userid = call.text("userid")
    if userid in api.access.users:
        raise Refusal(500, f"create user failed: user '{userid}' already exists")
    enabled = call.flag("enable", default=True)
    api.access.users[userid] = User(
        userid, call.text("password"), enabled, call.number("expire"), call.text("comment"), call.text("email")
    )


def change_user(api: Api, call: Call) -> None:
    """Change a user's details, and whether and how long it may log in. Raises Refusal."""
    _begin_change(api)
    user = api.access.users.get(call.text("userid"))
    if user is None:
        raise Refusal(500, f"update user failed: no such user ('{call.text('userid')}')")
    user.enabled = call.flag("enable", default=user.enabled)
    user.expire = call.number("expire", user.expire)
    user.comment, user.email = call.text("comment", user.comment), call.text("email", user.email)
    if "groups" in call.given:
        given = call.text("groups").replace(",", " ").split()
        user.groups = tuple(dict.fromkeys((*(user.groups if call.flag("append") else ()), *given)))


def remove_user(api: Api, call: Call) -> None:
    """Remove a user with its tokens and grants. Raises Refusal."""
    _begin_change(api)
    userid, access = call.text("userid"), api.access
    if access.users.pop(userid, None) is None:
        raise Refusal(500, f"delete user failed: no such user ('{userid}')")
    for name in [name for name, token in access.tokens.items() if token.user == userid]:
        del access.tokens[name]
    access.grants[:] = [grant for grant in access.grants if grant.who.partition("!")[0] != userid]


def add_token(api: Api, call: Call) -> Any:
    """Add a token and return its secret, which is returned only once. Raises Refusal."""
    _begin_change(api, "generating token failed: ")
    userid, name = call.text("userid"), call.text("tokenid")
    if userid not in api.access.users:
        raise Refusal(500, f"no such user ('{userid}')")
    whole = f"{userid}!{name}"
    if whole in api.access.tokens:
        raise call.parameter_error(tokenid="Token already exists.")
    token = Token(whole, str(uuid.uuid4()), call.flag("privsep", default=True), call.number("expire"))
    token.comment = call.text("comment")
    _apply_token_policy(api, token)
    api.access.tokens[whole] = token
    info = {"privsep": str(int(token.privsep))} | ({"comment": token.comment} if token.comment else {})
    return {"full-tokenid": whole, "info": info, "value": token.secret}


def _apply_token_policy(api: Api, token: Token) -> None:
    """Give a new token the policy's expiry, if that is the default. Raises Refusal if it breaks the policy."""
    policy, now = api.cluster.token_policy, int(api.clock())
    longest = policy.get("max-lifetime", 0)
    if longest and not token.expire and policy.get("default-to-max-lifetime"):
        token.expire = now + longest
    if not token.expire and (longest or policy.get("require-expiry")):
        breach = "the datacenter token policy requires an expiration date"
    elif longest and token.expire > now + longest:
        breach = f"the expiration date exceeds the maximum token lifetime of {longest} seconds"
    elif policy.get("require-privilege-separation") and not token.privsep:
        breach = "the datacenter token policy requires privilege separation"
    else:
        return
    raise Refusal(500, f"generating token failed: {breach}")


def change_token(api: Api, call: Call) -> Any:
    """Change a token; since 9 it may get another secret, which is returned only once. Raises Refusal."""
    _begin_change(api)
    userid, name = call.text("userid"), call.text("tokenid")
    token = api.access.tokens.get(f"{userid}!{name}")
    if token is None:
        raise Refusal(500, f"updating token info failed: no such token '{name}' for user '{userid}'")
    token.privsep = call.flag("privsep", default=token.privsep)
    token.expire, token.comment = call.number("expire", token.expire), call.text("comment", token.comment)
    info: Row = {"privsep": str(int(token.privsep)), "expire": token.expire}
    info |= {"comment": token.comment} if token.comment else {}
    if call.flag("regenerate"):
        token.secret = str(uuid.uuid4())
        info |= {"full-tokenid": token.token_id, "value": token.secret}
    return info


def remove_token(api: Api, call: Call) -> None:
    """Remove a token; its grants become invalid. Raises Refusal."""
    _begin_change(api)
    userid, name = call.text("userid"), call.text("tokenid")
    whole = f"{userid}!{name}"
    if api.access.tokens.pop(whole, None) is None:
        raise Refusal(500, f"no such token '{name}' for user '{userid}'")
    api.access.invalid_grants += [grant for grant in api.access.grants if grant.who == whole]
    api.access.grants[:] = [grant for grant in api.access.grants if grant.who != whole]


def add_role(api: Api, call: Call) -> None:
    """Add a role. Raises Refusal."""
    _begin_change(api)
    name = call.text("roleid")
    if name in api.access.roles:
        raise Refusal(500, f"role '{name}' already exists")
    api.access.custom[name] = frozenset(call.text("privs").replace(",", " ").split())


def change_role(api: Api, call: Call) -> None:
    """Replace or extend the privileges of a custom role. Raises Refusal."""
    _begin_change(api)
    name = call.text("roleid")
    if name in api.access.special:
        raise Refusal(500, f"update role failed: auto-generated role '{name}' cannot be modified")
    if name not in api.access.custom:
        raise Refusal(500, f"update role failed: role '{name}' does not exist")
    given = frozenset(call.text("privs").replace(",", " ").split())
    api.access.custom[name] = given | (api.access.custom[name] if call.flag("append") else frozenset())


def remove_role(api: Api, call: Call) -> None:
    """Remove a role that is not built in. Raises Refusal."""
    _begin_change(api)
    name = call.text("roleid")
    if name in api.access.special:
        raise Refusal(500, f"auto-generated role '{name}' cannot be deleted")
    if api.access.custom.pop(name, None) is None:
        raise Refusal(500, f"delete role failed: role '{name}' does not exist")
    api.access.invalid_grants += [grant for grant in api.access.grants if grant.role == name]
    api.access.grants[:] = [grant for grant in api.access.grants if grant.role != name]


def change_acl(api: Api, call: Call) -> None:
    """Grant roles on a path to users, groups and tokens, or take them away. Raises Refusal."""
    _begin_change(api)
    access, path = api.access, call.text("path")
    whom = [("user", "users"), ("group", "groups"), ("token", "tokens")]
    names = [(kind, principal) for kind, key in whom for principal in call.text(key).replace(",", " ").split()]
    for kind, principal in names:
        user, _, name = principal.partition("!")
        if kind == "user" and user not in access.users:
            raise Refusal(500, f"ACL update failed: user '{user}' does not exist")
        if kind == "token" and principal not in access.tokens:
            raise Refusal(500, f"ACL update failed: no such token '{name}' for user '{user}'")
    for role in call.text("roles").replace(",", " ").split():
        if role not in access.roles:
            raise call.parameter_error(roles=f"role '{role}' does not exist")
        for kind, principal in names:
            access.grants[:] = [g for g in access.grants if (g.path, g.who, g.role) != (path, principal, role)]
            if not call.flag("delete"):
                access.grants.append(Grant(path, principal, role, kind, call.flag("propagate", default=True)))


_TOKEN = "/access/users/{userid}/token/{tokenid}"
ROUTES = (
    Route("POST", "/access/users", add_user),
    Route("PUT", "/access/users/{userid}", change_user),
    Route("DELETE", "/access/users/{userid}", remove_user),
    Route("POST", _TOKEN, add_token),
    Route("PUT", _TOKEN, change_token),
    Route("DELETE", _TOKEN, remove_token),
    Route("POST", "/access/roles", add_role),
    Route("PUT", "/access/roles/{roleid}", change_role),
    Route("DELETE", "/access/roles/{roleid}", remove_role),
    Route("PUT", "/access/acl", change_acl),
)
