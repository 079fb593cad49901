"""The four experiments. Each `measure` returns the JSON result of one cell."""
