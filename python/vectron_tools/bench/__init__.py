"""Benchmarks of Vectron alone; bench/README.md describes them."""
