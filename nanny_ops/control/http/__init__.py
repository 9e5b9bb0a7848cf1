"""What all routes share: authentication, errors, paging, streams and the OpenAPI document."""
