"""Searchable documents, references to them, and the jobs that generate documents and test data."""
