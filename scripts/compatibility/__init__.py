"""Asks a binary for its interface, and compares that with the last release's. `scripts/interface` is the command."""
