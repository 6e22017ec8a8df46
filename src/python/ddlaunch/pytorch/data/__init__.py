"""Keeps a training's position in its data, and its random state. docs/reference/data.md has the rules.

batches, trainer_epoch              adapt a Pass to ddlaunch.Batches and the trainers
persistent                          ddlaunch.PersistentWorkers, for a loader that does not train
resize                              turns a position into one for another number of ranks
position                            Pass: one pass over a loader, which tells its position and continues from one
start, replay, fingerprint          rewind a pass, read its batches again, and compare them
kept_iterators, read_ahead          find the loaders and loops that a replay cannot continue
outside_position                    looks for an index or epoch that a resumed loop counts from 0
instances                           lists the objects of a class in this process
own_state                           uses a loader's own state_dict() instead
random_state, seeding               the generators' states, and the streams of new ranks
loader, division, workers           what is known of the loaders of PyTorch and other libraries
"""
