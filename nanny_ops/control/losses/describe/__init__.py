"""The losses of each act. These functions only read, and need the same rights as their acts."""
