"""How each guest and host is now, and how its nights have ended."""
