"""What a guest keeps outside its snapshot, and whether it may be rolled back all the same."""
