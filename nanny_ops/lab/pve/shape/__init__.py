"""The JSON shapes of answers: which keys appear where, 0 and 1 for booleans, no key for what is false."""
