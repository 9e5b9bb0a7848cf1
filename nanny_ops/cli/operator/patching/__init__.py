"""Commands for patches, holds, reboots and other orders."""
