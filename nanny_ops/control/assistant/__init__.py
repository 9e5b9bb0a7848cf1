"""The assistant: answers questions from the fleet's data and proposes actions. Start reading in ``supervisor``."""
