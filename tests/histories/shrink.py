"""Reduces a failing history to a short one, by delta debugging (Zeller and Hildebrandt, 2002)."""


def shrink(history, fails):
    """Return a history from which no step or machine can be left out while `fails` stays true."""
    while True:
        smaller = _drop_machines(_drop_steps(history, fails), fails)
        if smaller == history:
            return history
        history = smaller


def _drop_steps(history, fails):
    size = len(history.steps)
    while size := (size + 1) // 2 if size > 1 else size:
        for start in reversed(range(0, len(history.steps), size)):
            steps = history.steps[:start] + history.steps[start + size :]
            if fails(candidate := history._replace(steps=steps)):
                history = candidate
        if size == 1:
            break
    return history


def _drop_machines(history, fails):
    for name in reversed(history.machines.split()[1:]):  # the first one sets up the cluster
        machines = " ".join(each for each in history.machines.split() if each != name)
        steps = [step for step in history.steps if name not in step]
        candidate = history._replace(machines=machines, steps=steps)
        if fails(candidate):
            history = candidate
    return history
