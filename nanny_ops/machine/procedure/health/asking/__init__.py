"""Ask the services of a target as their clients would, and compare the answers with those before the patch."""
