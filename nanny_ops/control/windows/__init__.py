"""When work may run: windows, their rules and calendars, and blackouts."""
