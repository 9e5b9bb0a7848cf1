"""SQL of advisories and of what matching has found."""
