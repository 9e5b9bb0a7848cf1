"""Nodes and agents over the years: why an agent is away, and a node that gets another name."""
