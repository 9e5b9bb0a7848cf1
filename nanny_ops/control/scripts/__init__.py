"""What agents run and install: scripts, releases and their signatures."""
