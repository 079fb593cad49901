"""Vectron's benchmarks, except the comparisons with other databases; see bench/README.md."""
