"""The SIMULATED nodes on which the real agents of the demo run."""
