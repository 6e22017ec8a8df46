"""Prints the Python that runs it."""
import os
import sys

os.write(1, f"rank {os.environ['RANK']} uses {sys.executable}\n".encode())
