"""Code that supports the programs and snapshots of release 0.3.0.

The rest of the package imports each subfolder through a single module.
"""
