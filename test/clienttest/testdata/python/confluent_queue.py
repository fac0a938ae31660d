"""The share consumer of confluent-kafka: ADDRESS TOPIC GROUP; see ../../queue_test.go."""

import sys

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

import story

RECORDS = 100
address, topic, group = sys.argv[1:]
finished, retried = set(), set()


def verdict(number, count):
    story.expect(f"delivery count of {number}", count, 2 if number in retried else 1)
    story.expect(f"{number} was finished before", number in finished, False)
    if number % 10 == 1 and number not in retried:
        retried.add(number)
        return AcknowledgeType.RELEASE
    finished.add(number)
    return AcknowledgeType.REJECT if number % 10 == 0 else AcknowledgeType.ACCEPT


def work(workers):
    for worker in workers:
        for record in worker.poll(0.2):
            story.expect("error", record.error(), None)
            worker.acknowledge(record, verdict(int(record.value()), record.delivery_count()))
        story.expect("failed acknowledgements", [error for error in worker.commit_sync().values() if error], [])
    return len(finished) == RECORDS


producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
for n in range(RECORDS):
    producer.produce(topic, str(n), partition=n % 3)
story.expect("records in flight", producer.flush(story.PATIENCE_SECONDS), 0)
settings = {"bootstrap.servers": address, "group.id": group, "share.acknowledgement.mode": "explicit"}
with ShareConsumer(settings) as first, ShareConsumer(settings) as second:
    first.subscribe([topic])
    second.subscribe([topic])
    story.until("all records are finished", lambda: work([first, second]))
