"""The cache of model answers: statistics, clearing, options."""

from typing import Annotated

from pydantic import BaseModel, Field, StrictBool

from nanny_ops.control.http.access import AsUser
from nanny_ops.control.http.router import Router
from nanny_ops.control.llm import cache as llm_cache
from nanny_ops.control.state import Control
from nanny_ops.protocol.views.llm_cache import CacheChanged, CacheCleared, CacheStats, ModelConfig

router = Router(prefix="/api/llm-cache", tags=["model cache"])


class CacheToggle(BaseModel):
    """Whether answers are cached."""

    enabled: StrictBool


class CacheTtl(BaseModel):
    """The seconds for which new answers are kept."""

    ttl: Annotated[int, Field(ge=60, le=86_400)]


@router.get("/stats")
async def get_cache_stats(person: AsUser, control: Control, llm_config_name: ModelConfig | None = None) -> CacheStats:
    """Show the hits and misses of your teams."""
    return await control.database.read(lambda tx: llm_cache.stats(tx, person.teams, llm_config_name))


@router.delete("/clear")
async def clear_cache(person: AsUser, control: Control, llm_config_name: ModelConfig | None = None) -> CacheCleared:
    """Delete cached answers; the counters stay. Needs the role admin."""
    deleted = await control.database.write(lambda tx: llm_cache.clear(tx, person, llm_config_name, control.clock()))
    message = f"Successfully cleared {deleted} cache entries"
    return CacheCleared(deleted_entries=deleted, scope=llm_config_name or "all", message=message)


@router.post("/toggle")
async def toggle_cache(body: CacheToggle, person: AsUser, control: Control) -> CacheChanged:
    """Switch the cache on or off; while off it is neither read nor written. Needs the role admin."""
    found = await control.database.write(
        lambda tx: llm_cache.configure(tx, person, control.clock(), enabled=body.enabled)
    )
    message = f"Cache {'enabled' if body.enabled else 'disabled'} successfully"
    return CacheChanged(cache_enabled=found.cache_enabled, default_ttl=found.default_ttl, message=message)


@router.put("/ttl")
async def set_cache_ttl(body: CacheTtl, person: AsUser, control: Control) -> CacheChanged:
    """Set the seconds for which new answers are kept. Needs the role admin."""
    ttl = body.ttl
    found = await control.database.write(lambda tx: llm_cache.configure(tx, person, control.clock(), ttl=ttl))
    return CacheChanged(cache_enabled=found.cache_enabled, default_ttl=ttl, message=f"Answers are kept {ttl} seconds")
