"""The readers of feeds, one module for each."""
