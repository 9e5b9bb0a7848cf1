"""Keep held versions from the own updates of a target; ``patch_scripts/pins.sh`` writes them."""
