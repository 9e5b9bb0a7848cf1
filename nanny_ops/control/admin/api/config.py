"""The public configuration, and the settings that admins change at run time."""

from typing import Annotated

from fastapi import Body
from pydantic import BaseModel, StrictInt

from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.admin.runtime_setting import RuntimeSetting
from nanny_ops.control.http.access import LIMITED_BY_ADDRESS
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control

router = Router(prefix="/api", tags=["settings"])


class ConfigFeatures(BaseModel):
    """The enabled features. The control plane never sends usage analytics."""

    oauth_enabled: bool
    rate_limits_enabled: bool
    websocket_enabled: bool = True
    analytics_enabled: bool = False


class ConfigLimits(BaseModel):
    """Characters of a message, messages of a thread, and requests per minute."""

    max_message_length: int
    max_thread_messages: int
    rate_limit_requests: int


class PublicConfig(BaseModel):
    """The configuration that is available without sign-in."""

    environment: str
    features: ConfigFeatures
    limits: ConfigLimits


@router.get("/config", dependencies=[LIMITED_BY_ADDRESS], responses={429: {"description": "Too often"}})
async def get_config(control: Control) -> PublicConfig:
    """Return the features and limits that are in force; no sign-in."""
    settings = control.settings
    features = ConfigFeatures(
        oauth_enabled=bool(settings.oidc_client_id), rate_limits_enabled=settings.rate_limits == "on"
    )
    limits = ConfigLimits.model_validate(settings, from_attributes=True)
    return PublicConfig(environment=settings.environment, features=features, limits=limits)


@router.get("/settings")
async def list_settings(person: AsPerson, control: Control) -> list[RuntimeSetting]:
    """List the settings that can change at run time; needs the role admin."""
    return runtime_setting.describe(person, control.settings)


@router.patch("/settings", responses={409: {"description": "Set in the configuration file or the environment"}})
async def update_settings(
    values: Annotated[dict[str, StrictInt | str | None], Body(examples=[{"patch_node_limit": 2}])],
    person: AsPerson,
    control: Control,
) -> list[RuntimeSetting]:
    """Change settings, all or none; null restores the default. For admins of the installation."""
    await control.database.write(
        lambda tx: runtime_setting.change(tx, person, control.settings, values, control.clock())
    )
    await runtime_setting.refresh(control.database, control.settings)
    return runtime_setting.describe(person, control.settings)
