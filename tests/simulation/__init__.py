"""Runs a cluster of real vectron processes on virtual time, under seeded faults (ADR 79)."""
