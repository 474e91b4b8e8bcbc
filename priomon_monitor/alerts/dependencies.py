"""The dependency graph: which checks and jobs need which machines, checks and jobs.

An edge comes from a name in `depends`, or from a check whose target is a member. A job without
`depends` gets an *inferred* edge to the member that always runs it. A name that matches nothing is
taken for a machine that has left: it has no outage, but can still be silenced.
A cycle, which two admins can create at the same time, gives no edges.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from priomon_core.alerting.incidents import Subject

Declarations = Mapping[Subject, Sequence[str]]  # the names that each check or job depends on


class Dependencies:
    """One agent's view of the graph. Call `update` once a second.

    A source that raises an error loses only its own edges. The error is passed to `on_error`.
    A check or job whose definition becomes unreadable keeps the edges that it had.
    """

    def __init__(self, on_error: Callable[[Exception], None]) -> None:
        self.sources: list[Callable[[], Declarations]] = []
        """Callbacks that return what a feature's subjects depend on."""
        self.exists: dict[str, Callable[[str], bool]] = {}
        """By kind of subject, tells whether a name is stored, even in an unreadable form."""
        self.find_hosts: Callable[[int], Mapping[Subject, str]] = lambda now: {}
        """Returns where each job always runs."""
        self.inferred: Mapping[Subject, Sequence[str]] = {}
        """The edges that come from `find_hosts`."""
        self.is_complete = True
        """Whether all sources worked when they were last read."""
        self._on_error = on_error
        self._machines: Collection[str] = ()
        self._inputs: object = None
        self._direct: dict[Subject, list[Subject]] = {}
        self._causes: dict[Subject, list[Subject]] = {}
        self._dependants: dict[Subject, list[Subject]] = {}

    def update(self, machines: Collection[str], now: int = 0) -> None:
        """Rebuild the graph if it has changed. `machines` are the names of the members."""
        self._machines = machines
        declared = self._declarations()
        if not declared and not self._direct:
            return
        self.inferred = self._infer(declared, now)
        declared = {**self._find_unreadable(declared), **declared, **self.inferred}
        others = {each.name: each for each in declared}
        # If a machine and a check have the same name, it means the machine.
        named = {name for names in declared.values() for name in names}
        used = {name for name in named if name in machines or name not in others}
        if (declared, used) == self._inputs:
            return
        self._inputs = declared, used
        subjects = others | {name: Subject(name) for name in used}
        self._direct = {
            subject: [subjects[name] for name in dict.fromkeys(names)]
            for subject, names in declared.items()
        }
        reachable = {subject: self._reachable_from(subject) for subject in declared}
        self._causes, self._dependants = {}, {}
        for subject, found in reachable.items():
            causes = [cause for cause in found if subject not in reachable.get(cause, ())]
            self._causes[subject] = sorted(causes, key=lambda each: len(reachable.get(each, ())))
            for cause in causes:
                self._dependants.setdefault(cause, []).append(subject)

    def _declarations(self) -> Declarations:
        declared: dict[Subject, Sequence[str]] = {}
        self.is_complete = True
        for source in self.sources:
            try:
                declared |= source()
            except Exception as error:
                self.is_complete = False
                self._on_error(error)
        return declared

    def _find_unreadable(self, declared: Declarations) -> Declarations:
        """Return the last known edges of the subjects that exist, but are no longer declared."""
        return {
            subject: [cause.name or cause.node for cause in causes]
            for subject, causes in self._direct.items()
            if subject not in declared and self._is_stored(subject)
        }

    def _is_stored(self, subject: Subject) -> bool:
        return subject.kind in self.exists and self.exists[subject.kind](subject.name)

    def _infer(self, declared: Declarations, now: int) -> Declarations:
        try:
            hosts = self.find_hosts(now)
        except Exception as error:
            self.is_complete = False
            self._on_error(error)
            return {}
        return {
            job: [host]
            for job, host in hosts.items()
            if host in self._machines and job in declared and not declared[job]
        }

    def _reachable_from(self, subject: Subject) -> dict[Subject, None]:
        found: dict[Subject, None] = {}
        pending = list(self._direct[subject])
        while pending:
            if (cause := pending.pop(0)) not in found:
                found[cause] = None
                pending += self._direct.get(cause, ())
        return found

    def direct_causes(self, subject: Subject) -> Sequence[Subject]:
        """Return what a check or job depends on directly."""
        return self._direct.get(subject, ())

    def causes(self, subject: Subject) -> Sequence[Subject]:
        """Return all that a check or job depends on, starting with the roots of the graph."""
        return self._causes.get(subject, ())

    def dependants(self, subject: Subject) -> Sequence[Subject]:
        """Return all checks and jobs that depend on a subject, directly or not."""
        return self._dependants.get(subject, ())
