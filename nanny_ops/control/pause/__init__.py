"""The switch that stops all changes of a team. The gate, rollouts, maintenance and schedules obey it."""
