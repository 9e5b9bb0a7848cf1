"""What the large answers of the API have in common."""

#: The ``__pydantic_config__`` of a large record that routes answer with. FastAPI makes one validator for each route, at
#: up to 40 ms and 1 MB; with this it does so at the route's first request, and never for a route that nobody calls.
#: It is not for a record inside a request, which would no longer take over the request's rule for unknown fields.
BUILT_ON_USE = {"defer_build": True}
