"""Adapters for Hugging Face's Trainer and for Lightning."""
