"""Adapters that take snapshots of Hugging Face's Trainer, Lightning and Megatron."""
