"""Routes of CVEs and advisory feeds."""
