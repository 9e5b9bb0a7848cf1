"""What patches and stories need to know of downgrades; ``control/downgrades`` orders them."""
