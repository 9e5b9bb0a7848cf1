# The policy forbids a format that nobody scans.
labels healthy guest=scans
