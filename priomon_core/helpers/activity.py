"""An `is_active` flag stored as a C field, so that compiled modules can check it cheaply."""


class Activity:
    """The base class of a component that is idle most of the time.

    Hot paths check `is_active` before they call the component. In a simulation of 1,000 nodes, an
    ordinary attribute would cost several cache misses for each check.
    """

    def __init__(self) -> None:
        self.is_active = False
