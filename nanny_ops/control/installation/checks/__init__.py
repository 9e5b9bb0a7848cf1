"""One module for each part of the installation that can have problems."""
