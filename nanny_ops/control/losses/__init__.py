"""What an act will lose, said once for the command line and the console, and the copies that undo it."""
