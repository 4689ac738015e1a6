"""group.py: a group of steps, each of which starts from the state that the previous one left.

Belongs here: what all groups share. Never here: running them (procedures.py).
"""

from collections.abc import Callable, Sequence

from release import Release
from writer import Writer

Steps = Sequence[Callable[[], None]]


class TooSlow(Exception):
    """A step did its work, but missed a time limit."""


class Group:
    def steps(self) -> Steps:
        raise NotImplementedError

    def describe(self) -> str:
        """Returns what helps to explain a failure."""
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


class ReleaseGroup(Group):
    """Has a namespace of its own."""

    def __init__(self) -> None:
        self.release = Release(type(self).__name__.lower())
        self.writer = Writer(self.release)

    def describe(self) -> str:
        return self.release.describe()

    def close(self) -> None:
        self.writer.pause()
        if self.writer.acknowledged:
            print(f"  {len(self.writer.acknowledged)} writes were acknowledged")
        self.release.remove()

    def check_image(self, image: str) -> None:
        self.writer.check(3)
        assert {pod["spec"]["containers"][0]["image"] for pod in self.release.pods().values()} == {image}
