"""The reader of the lines that repeat in logs; ``activity`` judges them."""
