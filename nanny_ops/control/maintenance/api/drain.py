"""Results of drain orders; users see these orders below ``/api/orders``."""

from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import Route, add_routes

router = Router(prefix="/api/drains", tags=["maintenance"])

add_routes(
    router,
    "drain",
    result=Route(
        "Store the result of a drain task, with the reading of a check. Idempotent; the first result is kept.",
        {
            403: {"description": "The task belongs to another agent"},
            404: {"description": "No such task"},
            409: {"description": "Another claim holds the lease"},
        },
        {"guests have moved": {"value": {"outcome": "ok", "lease": 1}}},
    ),
)
