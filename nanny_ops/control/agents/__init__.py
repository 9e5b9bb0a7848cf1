"""Agents: how they enrol, what they can do, and what they report of their own machine."""
