"""Generators of the documentation and of the snapshot of the wire; ``./run docs`` runs them."""

from pathlib import Path

ROOT = Path(__file__).parents[1]
