# moved

from ddlaunch import resumable


def count(model, optimizer, train):
    done = 0
    for _ in resumable(range(4), model, optimizer):
        done += 1
        train(model, optimizer, done)
