"""The parts of the commands in bench/."""
