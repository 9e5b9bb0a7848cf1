"""Input and output on a terminal, for both programs."""
