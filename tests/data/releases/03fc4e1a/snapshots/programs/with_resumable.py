import toy
from ddlaunch import resumable

net, step = toy.Net(), 0
optimizer, scheduler = toy.make_optimizers(net)
for _, loader in resumable(range(toy.EPOCHS), net, optimizer, scheduler, loader=toy.make_loader(), stall_budget=0.5):
    for batch in loader:
        net(**batch)["loss"].backward()
        optimizer.step()
        optimizer.zero_grad()
        scheduler.step()
        step += 1
        toy.note(step, net)
