"""This machine and this interpreter: memory, compiling, the terminal and versions."""
