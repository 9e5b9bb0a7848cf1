"""The work that a guest is seen to do: repeated requests, a busy database, and data that it takes from outside."""
