"""Saves and restores a training's position in its data, and its random state. docs/reference/data.md has the rules.

A "pass" is one iteration over a loader, usually an epoch. A "replay" reads the batches of a pass again, to get back to
a saved position. The modules are:

batches, trainer_epoch, bare        adapt the class Pass to ddlaunch.Batches, to the trainers, and to torchdata's loader
persistent                          defines ddlaunch.PersistentWorkers, for validation loaders
resize                              converts a position to another number of ranks
position                            defines Pass, an iterator that reports its position and can resume from one
start, replay, fingerprint          rewind a pass, read its batches again, and compare them with the earlier ones
marks, recorder                     save the state of the loader's workers now and then, so that a replay can jump
shuffle_buffer, packing, reachable  save a stream's shuffle buffer, and find the generators that a data set holds
kept_iterators, read_ahead          detect the loaders and loops for which a replay gives the wrong batches
outside_position                    detects a resumed loop that counts its batches or epochs from 0 again
instances                           lists the objects of a class in this process
own_state                           resumes through a loader's own state_dict() instead of a replay
random_state, seeding               save the random generators' states, and seed ranks that join the job
loader, division, workers           inspect the loaders of PyTorch and other libraries
"""
