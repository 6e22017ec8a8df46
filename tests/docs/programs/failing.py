"""Rank 3 cannot read its data in the first round."""
import os
import time


def load_batch(shard):
    with open(shard, "rb") as file:
        return file.read()


if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    if os.environ["RANK"] == "3":
        load_batch("data/3-41.bin")
    time.sleep(600)
