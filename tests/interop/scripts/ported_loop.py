"""The recorded program with_resumable.py, ported to Training by the changelog's upgrade step."""
import ddlaunch
import toy

net = toy.Net()
optimizer, scheduler = toy.make_optimizers(net)
batches = ddlaunch.Batches(toy.make_loader())
training = ddlaunch.Training("ddlaunch-snapshots", model=net, optimizer=optimizer, scheduler=scheduler, data=batches,
                             stall_budget=0.5)
for _ in range(batches.epoch, toy.EPOCHS):
    for batch in batches:
        net(**batch)["loss"].backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        toy.note(training.step + 1, net)
        training.step_done()
training.finish()
