"""Setup that `test_agent.py` shares with other tests."""

import shutil
from pathlib import Path

from reconciler.adapters.clock import MonotonicClock
from reconciler.fences.agent import Agent, AgentDevice

CLOCK = MonotonicClock()


class Fake:
    """The fake agent, installed in a folder of its own. Its power state is in a file."""

    def __init__(self, directory: Path, *, made: bool = False) -> None:
        self.programs, self.state = directory / "sbin", directory / "power"
        if made:
            return
        self.programs.mkdir()
        shutil.copy(Path(__file__).parent / "fence_fake", self.programs)
        (self.programs / "fence_fake").chmod(0o755)  # a checkout may be writable by its group
        self.state.write_text("on")

    def device(self, **changes: object) -> AgentDevice:
        level = {
            "program": "fence_fake",
            "options": {"state": str(self.state)},
            "secrets": {"passwd": {"env": "PDU_PASSWORD"}},
            "timeout": "60s",
        }
        return Agent.model_validate({**level, **changes}).device(CLOCK)

    def fault(self, word: str) -> None:
        Path(f"{self.state}.fault").write_text(word)

    def has_child(self) -> bool:
        return Path(f"{self.state}.child").exists()

    def child(self) -> int:
        return int(Path(f"{self.state}.child").read_text())

    def calls(self) -> list[str]:
        path = Path(f"{self.state}.calls")
        return path.read_text().splitlines() if path.exists() else []
