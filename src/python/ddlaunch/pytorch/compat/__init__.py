"""What is kept for programs and snapshots of release 0.3.0. The rest enters each folder from one module."""
