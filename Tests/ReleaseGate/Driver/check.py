"""A check is the unit that the gate runs, and whose pass it records."""

import dataclasses
import os
from pathlib import Path

import pool
from builds import BUILDS
from inputs import Inputs, content_of

# The number of checks at a time. The pool comes first, because it finds most failures.
STAGES = {"pool": 2 * len(os.sched_getaffinity(0)) + 1, "compute": 2, "quiet": 3}
# The checks of this phase also depend on the package of --earlier.
UPGRADE = "upgrade"


@dataclasses.dataclass
class Check(pool.Job):
    phase: str = ""
    stage: str = "pool"
    builds: tuple = ()
    # The targets that it runs and the files that it reads. The scripts of its builds are added.
    inputs: Inputs = dataclasses.field(default_factory=Inputs)
    # Whether it fails if it opens a file that is not an input. A check that calls SwiftPM opens all targets.
    is_watched: bool = True
    # Whether its tests may be skipped for lack of rights.
    may_skip: bool = False
    # The package of the earlier release, if the check needs it and the gate has it.
    earlier: Path | None = None

    def __post_init__(self):
        # The gate later adds paths that differ between runs.
        self.declaration = [list(self.command), dict(self.environment), [test.id for test in self.tests]]

    @property
    def key(self):
        return f"{self.phase} {self.name}"

    def in_phase(self, phase):
        return dataclasses.replace(self, phase=phase)

    def all_inputs(self):
        return self.inputs + Inputs(paths=[path for name in self.builds for path in BUILDS[name].paths])

    def hash(self):
        """Returns the hash of its inputs. That of an upgrade ends with "+" and the checksum of the earlier package."""
        own = self.all_inputs().hash(self.declaration, [BUILDS[name].command for name in self.builds])
        checksum = content_of(self.earlier)[0][:8] if self.earlier else ""
        return f"{own}+{checksum}" if self.phase == UPGRADE else own

    def is_green(self, entries):
        """Returns whether it has passed on its present inputs. Without --earlier, any earlier package counts."""
        return self.key in entries and entries[self.key].hash.startswith(self.hash())
