"""Reports of patch nights, rollouts and node maintenances."""
