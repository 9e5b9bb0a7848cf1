"""Keep held versions from the own apt of a target; ``patch_scripts/apt_pins.sh`` has the file."""
