"""Stylesheets, scripts and images. Their address has a digest of them all, so browsers cache them indefinitely."""

import hashlib
from pathlib import Path

from fastapi import APIRouter, Response

from nanny_ops.errors import NotFound

router = APIRouter(prefix="/console/static", include_in_schema=False)
TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}
FILES = {
    path.name: path.read_bytes()
    for path in sorted(Path(__file__).with_name("static").iterdir())
    if path.suffix in TYPES
}
DIGEST = hashlib.sha256(b"".join(FILES.values())).hexdigest()[:12]
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    "Referrer-Policy": "same-origin",  # with no-referrer, forms send "Origin: null"
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


def url_of(name: str) -> str:
    """Return the address of a file."""
    return f"{router.prefix}/{DIGEST}/{name}"


@router.get("/{digest}/{name}")
async def get_asset(digest: str, name: str) -> Response:
    """Serve a file; during an upgrade, a page of another release may ask for it."""
    if name not in FILES:
        raise NotFound("The console has no such file.")
    kept = {"Cache-Control": "public, max-age=31536000, immutable"} if digest == DIGEST else {}
    return Response(FILES[name], media_type=TYPES[Path(name).suffix], headers=HEADERS | kept)
