"""The updaters of a guest's applications: ``survey`` finds them, ``step`` runs them, ``judgement`` names the result."""
