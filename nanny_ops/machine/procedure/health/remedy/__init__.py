"""The restart that a lost function gets before its guest is rolled back."""
