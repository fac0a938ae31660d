"""kafka-python; see story.py."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition, errors
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic
from kafka.structs import OffsetAndMetadata

import story


class PollingMember:
    """Polls a consumer on its own thread.

    kafka-python discards a join that completes between two polls, and joins again. If one thread polls two
    members in turn, the leader can miss every join, and each of its attempts starts another rebalance.
    """

    def __init__(self, consumer: KafkaConsumer) -> None:
        self._partitions = 0
        self._closing = threading.Event()
        self._polling = ThreadPoolExecutor(1).submit(self._poll, consumer)

    def _poll(self, consumer: KafkaConsumer) -> None:
        while not self._closing.is_set():
            # Raised when a broker leaves the metadata between planning a fetch and sending it.
            with contextlib.suppress(errors.UnknownBrokerIdError):
                consumer.poll(timeout_ms=100)
            self._partitions = len(consumer.assignment())
        consumer.close()

    def partitions(self) -> int:
        """Returns the size of the assignment, or raises the error that ended the polling."""
        if self._polling.done():
            self._polling.result()
        return self._partitions

    def close(self) -> None:
        self._closing.set()
        self._polling.result()


class KafkaPython:
    def write(self, address, topic):
        for codec in story.CODECS:
            producer = KafkaProducer(bootstrap_servers=address, compression_type=None if codec == "none" else codec, linger_ms=20, **story.SETTINGS)
            sent = [producer.send(topic, key=key, value=value, headers=headers)
                    for key, value, headers in story.records("kafka-python", codec)]
            for future in sent:
                future.get(timeout=story.PATIENCE_SECONDS)
            producer.close()

    def pipe(self, address, topic):
        producer = KafkaProducer(bootstrap_servers=address, enable_idempotence=True, batch_size=1)
        for values in story.lines():
            for future in [producer.send(topic, value) for value in values]:
                future.get(timeout=story.PATIENCE_SECONDS)

    def member(self, address, topic, group):
        return KafkaConsumer(topic, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **story.SETTINGS)

    def read(self, address, topic, group, count):
        consumer, left = self.member(address, topic, group), int(count)
        for record in consumer:
            story.show(record.key, record.value, record.headers)
            position = (record.offset + 1, "", -1)[:len(OffsetAndMetadata._fields)]  # 2.0 has no leader epoch
            consumer.commit({TopicPartition(record.topic, record.partition): OffsetAndMetadata(*position)})
            left -= 1
            if left == 0:
                break
        consumer.close(autocommit=False)

    def share(self, address, topic, group):
        def assigned(*members):
            time.sleep(0.05)
            return [member.partitions() for member in members]

        with contextlib.closing(PollingMember(self.member(address, topic, group))) as first:
            story.until("the first has all", lambda: assigned(first) == [4])
            with contextlib.closing(PollingMember(self.member(address, topic, group))) as second:
                story.until("both have half", lambda: assigned(first, second) == [2, 2])
                first.close()
                story.until("the second has all", lambda: assigned(second) == [4])

    def admin(self, address, topic):
        admin = KafkaAdminClient(bootstrap_servers=address)
        admin.create_topics([NewTopic(topic, 2, 1, topic_configs={"retention.ms": "3600000"})])
        admin.create_partitions({topic: NewPartitions(3)})
        described = admin.describe_topics([topic])[0]
        story.expect("partitions", len(described["partitions"]), 3)
        resource = ConfigResource(ConfigResourceType.TOPIC, topic, configs={"retention.ms": "7200000"})
        admin.alter_configs([resource])
        entries = admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])["topic"][topic]
        story.expect("retention.ms", entries["retention.ms"]["value"], "7200000")
        admin.list_groups()
        story.expect("brokers", len(admin.describe_cluster()["brokers"]), story.BROKER_COUNT)
        admin.delete_topics([topic])
        admin.close()

    def transact(self, address, topic):
        producer = KafkaProducer(bootstrap_servers=address, transactional_id="kafka-python", max_block_ms=20000)
        producer.init_transactions()
        for value, end in (b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction):
            producer.begin_transaction()
            producer.send(topic, key=b"key", value=value).get()
            end()

    def follow(self, address, topic, group):
        for _ in KafkaConsumer(topic, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest"):
            pass

    def count(self, address, topic, group):
        producer = KafkaProducer(bootstrap_servers=address, transactional_id=group)
        producer.init_transactions()
        for number in story.numbers():
            producer.begin_transaction()
            producer.send(topic, str(number).encode())
            producer.send_offsets_to_transaction({TopicPartition(topic, 0): OffsetAndMetadata(number, "", -1)}, group)
            producer.commit_transaction()


story.tell(KafkaPython())
