"""Alerts about the process: it is not there, not ready, out of files, or its certificate expires."""

import socket
import subprocess

from checks import until
from service import Service
from stage import Stage

FILES = 256


def down(stage: Stage) -> None:
    """The process is killed. Later, a broker that somebody started by hand keeps the service from starting."""
    service = stage.broker()
    service.kill()
    stage.begins()
    stage.fires()
    stage.follow(cases=["In every case"])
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

    stage.follow({"Mount the volume again": mount})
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


def certificate(stage: Stage) -> None:
    """Nobody has renewed a certificate that has three days left."""
    chain, key = stage.folder / "server.crt", stage.folder / "server.key"

    def issue(days: int) -> None:
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"]
        subprocess.run([*command, "-days", str(days), "-out", chain, "-keyout", key], check=True, capture_output=True)

    def renew() -> None:
        issue(90)
        until("the broker loads the new files", lambda: "TLS files reloaded" in service.output())

    issue(3)
    service = stage.broker(["listeners.external.protocol=SSL", f"tls.cert_file={chain}", f"tls.key_file={key}"])
    stage.fires(survives=True)
    stage.follow({"Replace the certificate and its key": renew})
    stage.clears()


SCENES = {
    "OncelogCertificateExpiring": certificate,
    "OncelogDown": down,
    "OncelogNotReady": not_ready,
    "OncelogOpenFilesHigh": open_files,
}
