"""The assistant's tools by subject. Each module lists its own in ``TOOLS``, and ``registry`` lists the modules."""
