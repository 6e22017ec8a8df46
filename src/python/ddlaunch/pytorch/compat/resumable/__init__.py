"""resumable(), which finds a loop's position and variables by itself."""
