"""Alerts about the process: it is not there, not ready, or out of files."""

import socket

from service import Service
from stage import Stage

FILES = 256


def down(stage: Stage) -> None:
    """The process is killed. Later, a broker that somebody started by hand keeps the service from starting."""
    service = stage.broker()
    service.kill()
    stage.begins()
    stage.fires()
    stage.follow(cases=["The log ends without an error", "In every case"])
    stage.clears()
    service.stop()
    other = Service(stage.run.program, stage.folder / "by-hand", data=service.data)
    stage.enter_context(other)
    service.spawn().wait(30)
    stage.becomes("fires again", lambda state: state == "firing")
    finds = {"PID": r"process (\d+)"}
    stage.follow(cases=["Another process uses the data directory", "In every case"], finds=finds)
    stage.becomes("clears again", lambda state: state != "firing")


def not_ready(stage: Stage) -> None:
    """The volume with the data is unmounted under the running broker."""
    service = stage.broker()
    away = service.data.with_name("unmounted")
    service.data.rename(away)
    stage.begins()
    stage.fires()

    def mount() -> None:
        away.rename(service.data)

    stage.follow({"Mount the volume again": mount}, ["The data directory is not there"])
    stage.clears()


def open_files(stage: Stage) -> None:
    """An application opens connections and forgets them."""
    service = stage.broker(before=["prlimit", f"--nofile={FILES}:{FILES}"])
    forgotten = [socket.create_connection(("127.0.0.1", service.port)) for _ in range(FILES * 8 // 10)]
    stage.begins()

    def mend() -> None:
        for each in forgotten:
            each.close()

    stage.callback(mend)
    stage.fires()
    stage.follow({"Restart the application that leaks connections": mend})
    stage.clears()


SCENES = {
    "OncelogDown": down,
    "OncelogNotReady": not_ready,
    "OncelogOpenFilesHigh": open_files,
}
