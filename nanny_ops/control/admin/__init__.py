"""Running a control plane: teams, retention, backups, settings and health."""
