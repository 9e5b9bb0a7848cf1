"""What all routes share: middleware, authentication, errors, paging, streams and the OpenAPI document."""
