"""What the commands share: options, completion, the session, and looking up names."""
