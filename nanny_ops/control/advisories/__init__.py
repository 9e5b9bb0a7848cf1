"""Security advisories: their feeds, which hosts and guests they apply to, and since when."""
