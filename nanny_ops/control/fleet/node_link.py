"""The link to the page of a node whose id is not at hand."""

from urllib.parse import urlencode


def node_url(node: str, cluster: str | None) -> str:
    """Return the address that finds a node by its name."""
    return "/console/nodes?" + urlencode({"name": node, "cluster": cluster or ""})
