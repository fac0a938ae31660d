"""producer.py BROKERS TOPIC: an idempotent librdkafka producer.

Reads lines "NUMBER PARTITION KEY VALUE", and prints "NUMBER OFFSET" for each acknowledgement.
Exits if a delivery fails.
"""

import os
import sys
import threading
from functools import partial

from confluent_kafka import KafkaError, Message, Producer

producer = Producer({
    "bootstrap.servers": sys.argv[1], "enable.idempotence": True, "linger.ms": 1, "message.timeout.ms": 0,
    "request.timeout.ms": 2000, "socket.timeout.ms": 3000, "socket.connection.setup.timeout.ms": 2000,
    "reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200, "topic.metadata.refresh.interval.ms": 1000,
    "metadata.max.age.ms": 900_000, "log_level": 2,
})


def report(number: str, error: KafkaError | None, message: Message) -> None:
    if error:
        sys.exit(f"record {number}: {error}")
    print(number, -1 if message.offset() is None else message.offset(), flush=True)


def send() -> None:
    try:
        for number, partition, key, value in map(str.split, sys.stdin):
            producer.produce(sys.argv[2], value, key, int(partition), on_delivery=partial(report, number))
    except Exception as error:
        print(error, file=sys.stderr, flush=True)
    os._exit(1)


threading.Thread(target=send, daemon=True).start()
while True:
    producer.poll(1)
