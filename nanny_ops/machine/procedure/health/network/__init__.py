"""A target's network: its addresses, routes and name servers, and its connections to other machines."""
