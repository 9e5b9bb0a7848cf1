---
bugfixes:
  - downgrade - ``NAME=VERSION`` with the version to go back to is refused; it had succeeded without a change.
