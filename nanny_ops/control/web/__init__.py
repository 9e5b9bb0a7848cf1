"""The console: server-rendered pages on the services of the API. One file per noun, beside its templates."""
