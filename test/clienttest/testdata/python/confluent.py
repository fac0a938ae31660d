"""confluent-kafka, which is librdkafka; see story.py."""

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic, ResourceType

import story


class Confluent:
    def write(self, address, topic):
        for codec in story.CODECS:
            failed = []
            producer = Producer({"bootstrap.servers": address, "compression.type": codec, "enable.idempotence": True, "linger.ms": 20, **story.SETTINGS})
            for key, value, headers in story.records("confluent-kafka", codec):
                producer.produce(topic, key=key, value=value, headers=headers,
                                 on_delivery=lambda error, _: error and failed.append(error))
            story.expect("records in flight", producer.flush(story.PATIENCE_SECONDS), 0)
            story.expect("failed deliveries", failed, [])

    def pipe(self, address, topic):
        producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "batch.num.messages": 1})
        for values in story.lines():
            for value in values:
                producer.produce(topic, value, on_delivery=lambda error, _: story.expect("delivery error", error, None))
            story.expect("records in flight", producer.flush(story.PATIENCE_SECONDS), 0)

    protocol = {}

    def member(self, address, topic, group):
        consumer = Consumer({"bootstrap.servers": address, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False, **self.protocol, **story.SETTINGS})
        consumer.subscribe([topic])
        return consumer

    def read(self, address, topic, group, count):
        consumer, left = self.member(address, topic, group), int(count)
        while left > 0:
            record = consumer.poll(1)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            story.show(record.key(), record.value(), record.headers())
            consumer.commit(record, asynchronous=False)
            left -= 1
        consumer.close()

    def share(self, address, topic, group):
        for protocol in {}, {"partition.assignment.strategy": "cooperative-sticky"}, {"group.protocol": "consumer"}:
            self.protocol = protocol
            name = group + "-" + "-".join(protocol.values())
            first = self.member(address, topic, name)

            def poll(*members):
                for member in members:
                    member.poll(0.1)
                return [len(member.assignment()) for member in members]

            def leave(member):
                # close() can hang if the group ends while the client's rebalance callback still calls into it.
                member.unsubscribe()
                story.until("the member has none", lambda: poll(member) == [0])
                member.close()

            story.until("the first has all", lambda: poll(first) == [4])
            second = self.member(address, topic, name)
            story.until("both have half", lambda: poll(first, second) == [2, 2])
            leave(first)
            story.until("the second has all", lambda: poll(second) == [4])
            leave(second)

    def admin(self, address, topic):
        admin = AdminClient({"bootstrap.servers": address})

        def done(futures):
            return [future.result(story.PATIENCE_SECONDS) for future in futures.values()]

        done(admin.create_topics([NewTopic(topic, 2, 1, config={"retention.ms": "3600000"})]))
        done(admin.create_partitions([NewPartitions(topic, 3)]))
        story.expect("partitions", len(admin.list_topics(topic).topics[topic].partitions), 3)
        done(admin.incremental_alter_configs([ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[
            ConfigEntry("retention.ms", "7200000", incremental_operation=AlterConfigOpType.SET)])]))
        entries = done(admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]))[0]
        story.expect("retention.ms", entries["retention.ms"].value, "7200000")
        story.expect("brokers", len(admin.describe_cluster().result(story.PATIENCE_SECONDS).nodes), story.BROKER_COUNT)
        done(admin.delete_records([TopicPartition(topic, 0, 0)]))
        done(admin.delete_topics([topic]))

    def transact(self, address, topic):
        producer = Producer({"bootstrap.servers": address, "transactional.id": "confluent-kafka"})
        consumer = Consumer({"bootstrap.servers": address, "group.id": topic, "isolation.level": "read_committed"})
        producer.init_transactions(story.PATIENCE_SECONDS)
        for value, end in (b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction):
            producer.begin_transaction()
            producer.produce(topic, value, partition=0)
            producer.flush()
            producer.send_offsets_to_transaction([TopicPartition(topic, 0, len(value))], consumer.consumer_group_metadata())
            end()
        assert consumer.committed([TopicPartition(topic, 0)])[0].offset == len(b"committed")
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert consumer.poll(story.PATIENCE_SECONDS).value() == b"committed"

    def follow(self, address, topic, group):
        self.protocol = {"enable.auto.commit": True}
        consumer = self.member(address, topic, group)
        while True:
            consumer.poll(1)

    def count(self, address, topic, group):
        producer = Producer({"bootstrap.servers": address, "transactional.id": group})
        metadata = Consumer({"bootstrap.servers": address, "group.id": group}).consumer_group_metadata()
        producer.init_transactions()
        for number in story.numbers():
            producer.begin_transaction()
            producer.produce(topic, str(number))
            producer.send_offsets_to_transaction([TopicPartition(topic, 0, number)], metadata)
            producer.commit_transaction()


story.tell(Confluent())
