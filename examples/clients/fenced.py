"""The second producer takes over the id, which aborts the first one's transaction. It prints `_FENCED fatal`."""

# mypy: disable-error-code="import-not-found"
from confluent_kafka import KafkaException, Producer

SETTINGS = {"bootstrap.servers": "127.0.0.1:9092", "transactional.id": "receipts-2"}
first = Producer(SETTINGS)
first.init_transactions()
first.begin_transaction()
first.produce("receipts", value="from the first producer")
first.flush()

second = Producer(SETTINGS)
second.init_transactions()
try:
    first.commit_transaction()
    print("unexpected commit")
except KafkaException as failure:
    error = failure.args[0]
    print(error.name(), "fatal" if error.fatal() else "not fatal")
