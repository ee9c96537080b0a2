"""Takes the programs from the pages and the examples, and makes them runnable.

A program gets the broker's port and a login. A fragment also gets the imports and the `main` that its page omits.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from frameworks.scenarios import CACHE, WORK, check

ROOT = Path(__file__).parents[2]
JAVA = os.environ["JVM"].split()
PASSWORD = "secret"
JAAS = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="{PASSWORD}";'
LIBRDKAFKA = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "app",
    "sasl.password": PASSWORD,
}
JVM = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": JAAS}
ADDRESS = r"(?:localhost|127\.0\.0\.1):9092"


def block(page, heading, language):
    """The first code block under the heading that has this language."""
    section = None
    for found in re.finditer(r"^#+ ([^\n]*)$|^```(\w*)\n(.*?)^```$", (ROOT / "docs" / page).read_text(), re.M | re.S):
        section = found[1] or section
        if (section, found[2]) == (heading, language):
            return found[3]
    raise LookupError(f"{page} has no {language} under {heading}")


def example(name: str) -> str:
    return (ROOT / "examples" / name).read_text()


def acls(rows, **names):
    """These rows of the table of what an application needs, with a program's names in place of the table's."""
    page = (ROOT / "docs/guide/securing.md").read_text()
    rules = re.findall(r"^\| `(allow app \S+ \S+) (\w+)(\S*)` \|", page, re.M)
    return [f"{rules[row][0]} {names[rules[row][1]]}{rules[row][2]}" for row in rows]


def _quoted(settings, form):
    return "".join(form.format(key, value.replace('"', '\\"')) for key, value in settings.items())


# For each language, what names the broker, and what is added after it to log in.
LOGINS = {
    "py": (f'"{ADDRESS}"', _quoted(LIBRDKAFKA, ', "{}": "{}"')),
    "java": (f'"{ADDRESS}"', _quoted(JVM, ', "{}", "{}"')),
    "rs": (f'"{ADDRESS}"\\)', _quoted(LIBRDKAFKA, '.set("{}", "{}")')),
    "mjs": (f'"{ADDRESS}"\\]', f', sasl: {{ mechanism: "plain", username: "app", password: "{PASSWORD}" }}'),
    "go": (f'"{ADDRESS}"\\)', f', kgo.SASL(plain.Auth{{User: "app", Pass: "{PASSWORD}"}}.AsMechanism())'),
    "sh": (ADDRESS, _quoted(LIBRDKAFKA, " -X {}={}")),
    "properties": (ADDRESS, "".join(f"\nspring.kafka.properties.{key}={value}" for key, value in JVM.items())),
}


def save(name, text, port, log_in=True):
    if log_in:
        broker, login = LOGINS[name.rpartition(".")[2]]
        text, count = re.subn(broker, lambda found: found[0] + login, text)
        check(count, f"{name} does not name the broker")
    (WORK / name).write_text(text.replace(":9092", f":{port}"))


def command(name):
    """Builds the saved program if it must, and returns what runs it."""
    stem, _, language = name.rpartition(".")
    if language == "go":
        for module_file in ("go.mod", "go.sum"):
            shutil.copy(ROOT / "conformance/clients/franz-go" / module_file, WORK)
        subprocess.run(["go", "build", "-o", stem, name], cwd=WORK, check=True)
    elif language == "rs":
        built = Path(os.environ["TARGET"], "debug/deps")
        library = max(built.glob("librdkafka-*.rlib"), key=os.path.getmtime)
        flags = ["--edition=2024", "-L", built, "--extern", f"rdkafka={library}", "--out-dir", WORK]
        # The repository's folder selects the compiler that has built the library.
        subprocess.run(["rustc", *flags, WORK / name], cwd=ROOT, check=True)
    elif language in ("js", "mjs") and not (WORK / "node_modules").exists():
        (WORK / "node_modules").symlink_to(CACHE / "kafkajs/app/node_modules")
    elif stem == "Spring":
        libraries = f".:{CACHE}/manual/spring/*"
        subprocess.run(["javac", "-d", ".", "-cp", libraries, name], cwd=WORK, check=True)
        return [*JAVA, "-cp", libraries, "greeter.Spring"]
    runners = {"py": [sys.executable, "-u"], "java": [*JAVA, "-cp", f"{CACHE}/security/lib/*"], "sh": ["bash", "-e"]}
    runner = {**runners, "js": ["node"], "mjs": ["node"]}.get(language)
    return [*runner, name] if runner else [WORK / stem]


# What docs/reference/clients.md leaves out, with the fragment in place of BODY.
FRAMES = {
    "Hello.java": """
        import java.util.Map;
        import org.apache.kafka.clients.producer.*;
        import org.apache.kafka.common.serialization.StringSerializer;
        public class Hello { public static void main(String[] args) { BODY } }
    """,
    "Spring.java": """
        package greeter;
        import org.springframework.boot.*;
        import org.springframework.context.annotation.Bean;
        import org.springframework.kafka.core.KafkaTemplate;
        @org.springframework.boot.autoconfigure.SpringBootApplication
        public class Spring {
            public static void main(String[] args) { SpringApplication.run(Spring.class).close(); }
            BODY
        }
    """,
    "hello.go": """
        package main
        import ("context"; "github.com/twmb/franz-go/pkg/kgo"; "github.com/twmb/franz-go/pkg/sasl/plain")
        func check(err error) { if err != nil { panic(err) } }
        func main() { ctx := context.Background(); BODY }
    """,
    "hello.rs": """
        use std::time::Duration;
        use rdkafka::{ClientConfig, producer::{BaseProducer, BaseRecord, Producer}};
        fn main() -> Result<(), rdkafka::error::KafkaError> { BODY Ok(()) }
    """,
}
