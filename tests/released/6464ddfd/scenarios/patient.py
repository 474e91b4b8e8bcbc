# patient.py
import priomon_sim as sim
from priomon.plugins import Filter


class Patient(Filter):
    limit: float = sim.parameter(2.0, gt=0)
    total = 0.0

    def worth(self, position, held, now):
        self.total += abs(position - held)
        if self.total < self.limit:
            return False
        self.total = 0.0
        return True
