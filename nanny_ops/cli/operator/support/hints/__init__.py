"""Hints for a command line that is wrong: an unknown command, option or name. A hint runs nothing by itself."""
