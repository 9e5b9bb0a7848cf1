"""Every HTTP route of the control plane."""

from fastapi.routing import APIRoute

from nanny_ops.control.routes import ROUTERS

ROUTES = [route for router in ROUTERS for route in router.routes if isinstance(route, APIRoute)]
CONSOLE_ROUTES = [route for route in ROUTES if route.path.startswith(("/console", "/device"))]
