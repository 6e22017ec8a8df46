"""What the worker library's calls cost in each step of a training loop."""
import subprocess

from measuring import built, clean_environment, finish, launcher, median

METHOD = "A worker times 200 batches of 2,000 steps, under an agent that watches its limits."


def main():
    command = [launcher(), "--standalone", built("tests/integration/hang_probe"), "--cost"]
    output = subprocess.check_output(command, text=True, env=clean_environment())
    watched, asked = zip(*(map(float, line.split()) for line in output.splitlines()), strict=True)
    finish("Cost per training step", METHOD, [median("One heartbeat and one section", watched, "ns", at_most=1000),
                                              median("One `checkpoint_requested`", asked, "ns")])


if __name__ == "__main__":
    main()
