"""A broker as a service of a host: it is started and stopped by `systemctl`, and its log is read by `journalctl`."""

import os
import pathlib
import threading
from collections.abc import Iterable

from broker import Broker, Process, answers, until


class Service(Broker):
    """A broker that the scripts in `host/` control through two pipes."""

    def __init__(
        self,
        program: str,
        folder: pathlib.Path,
        data: pathlib.Path | None = None,
        before: Iterable[str] = (),
        first: Iterable[str] = (),
        settings: Iterable[str] = (),
        tools: str = "",
    ) -> None:
        # `before` is a command prefix, `first` holds leading arguments, and `tools` runs the CLI commands.
        words = [*before, program, *first]
        super().__init__(words[0], folder, before=words[1:], settings=settings)
        self.program, self.folder, self.data = program, folder, data or folder / "data"
        self.tools = tools or program
        at = self.command.index("--data-dir")
        self.command = [*self.command[: at + 1], str(self.data), *self.command[at + 2 :]]
        for pipe in ("ask", "said"):
            os.mkfifo(folder / pipe)
        threading.Thread(target=self.serve, daemon=True).start()

    @property
    def instance(self) -> str:
        return f"127.0.0.1:{self.admin}"

    def environment(self) -> dict[str, str]:
        """Returns the environment for the scripts in `host/` and the CLI commands."""
        return {
            "SERVICE": str(self.folder),
            "SERVICE_PROGRAM": str(pathlib.Path(self.tools).resolve()),
            "SERVICE_BOOTSTRAP": self.bootstrap,
            "ONCELOG_ADMIN__BIND": self.instance,
        }

    def serve(self) -> None:
        """Does what `systemctl` asks for, for as long as the process lives."""
        while True:
            wanted = (self.folder / "ask").read_text().strip()
            try:
                {"start": self.start, "stop": self.stop}[wanted]()
                code = 0
            except (OSError, RuntimeError, TimeoutError):
                code = 1
            (self.folder / "said").write_text(f"{code}\n")

    def begin(self) -> None:
        """Starts it and does not wait until it is ready, which it may never be."""
        Process.start(self)

    def kill(self) -> None:
        """SIGKILL."""
        if self.child is not None:
            self.child.kill()
            self.child.wait()

    def restart(self, kill: bool = False) -> None:
        """Waits until it answers; it may have a reason not to be ready."""
        if kill:
            self.kill()
        else:
            self.stop()
        self.begin()
        until("a broker that answers", lambda: answers(f"http://{self.instance}/livez"), 60)
