"""One module for each kind of evidence; ``kind.py`` has their shape, and ``../difference.py`` their list."""
