# Sends one record to each partition of the topics on standard input. Arguments: brokers, partitions per topic.
import sys

from confluent_kafka import Producer

errors = []
producer = Producer({"bootstrap.servers": sys.argv[1], "acks": "all", "queue.buffering.max.messages": 1000000})
for topic in sys.stdin.read().split():
    for partition in range(int(sys.argv[2])):
        producer.produce(topic, bytes(100), partition=partition, on_delivery=lambda error, _: error and errors.append(error))
pending = producer.flush(300)
if errors or pending:
    sys.exit(f"{len(errors)} records failed and {pending} are pending: {errors[:1]}")
