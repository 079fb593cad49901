"""The benchmarks. bench/run runs them, and bench/README.md describes them."""
