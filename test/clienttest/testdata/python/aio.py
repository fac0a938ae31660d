"""aiokafka; see story.py."""

import asyncio
import itertools

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import GroupLoadInProgressError

import story


async def until(what, happened):
    async def wait():
        while not happened():
            await asyncio.sleep(0.05)
    try:
        await asyncio.wait_for(wait(), story.PATIENCE_SECONDS)
    except asyncio.TimeoutError:
        raise SystemExit(f"never happened: {what}")


class AIOKafka:
    async def write(self, address, topic):
        for codec in story.CODECS:
            producer = AIOKafkaProducer(bootstrap_servers=address, compression_type=None if codec == "none" else codec,
                                        enable_idempotence=True, linger_ms=20)
            await producer.start()
            sent = [await producer.send(topic, key=key, value=value, headers=headers)
                    for key, value, headers in story.records("aiokafka", codec)]
            await asyncio.gather(*sent)
            await producer.stop()

    async def pipe(self, address, topic):
        async with AIOKafkaProducer(bootstrap_servers=address, enable_idempotence=True) as producer:
            for values in story.lines():
                await asyncio.gather(*[await producer.send(topic, value) for value in values])

    async def member(self, address, topic, group):
        consumer = AIOKafkaConsumer(topic, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False)
        await consumer.start()
        return consumer

    async def read(self, address, topic, group, count):
        consumer = await self.member(address, topic, group)
        for _ in range(int(count)):
            record = await consumer.getone()
            story.show(record.key, record.value, record.headers)
            await consumer.commit({TopicPartition(record.topic, record.partition): record.offset + 1})
        await consumer.stop()

    async def share(self, address, topic, group):
        first = await self.member(address, topic, group)
        await until("the first has all", lambda: len(first.assignment()) == 4)
        second = await self.member(address, topic, group)
        await until("both have half", lambda: [len(first.assignment()), len(second.assignment())] == [2, 2])
        await first.stop()
        await until("the second has all", lambda: len(second.assignment()) == 4)
        await second.stop()

    async def admin(self, address, topic):
        admin = AIOKafkaAdminClient(bootstrap_servers=address)
        await admin.start()
        await admin.create_topics([NewTopic(topic, 2, 1, topic_configs={"retention.ms": "3600000"})])
        await admin.create_partitions({topic: NewPartitions(3)})
        described = await admin.describe_topics([topic])
        story.expect("partitions", len(described[0]["partitions"]), 3)
        await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, configs={"retention.ms": "7200000"})])
        answers = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
        entries = {entry[0]: entry[1] for entry in answers[0].resources[0][4]}
        story.expect("retention.ms", entries["retention.ms"], "7200000")
        while True:
            try:
                await admin.list_consumer_groups()
                break
            except GroupLoadInProgressError:  # somebody's first group has just made the topic of offsets; aiokafka leaves it to its user
                await asyncio.sleep(0.1)
        await admin.delete_topics([topic])
        await admin.close()

    async def transact(self, address, topic):
        producer = AIOKafkaProducer(bootstrap_servers=address, transactional_id="aiokafka", request_timeout_ms=20000)
        async with producer:
            for value, end in (b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction):
                await producer.begin_transaction()
                await producer.send_and_wait(topic, value, key=b"key")
                await end()

    async def follow(self, address, topic, group):
        async with AIOKafkaConsumer(topic, bootstrap_servers=address, group_id=group, auto_offset_reset="earliest") as consumer:
            async for _ in consumer:
                pass

    async def count(self, address, topic, group):
        async with AIOKafkaProducer(bootstrap_servers=address, transactional_id=group) as producer:
            for number in itertools.count(1):
                async with producer.transaction():
                    await producer.send(topic, str(number).encode())
                    await producer.send_offsets_to_transaction({TopicPartition(topic, 0): number}, group)
                await asyncio.sleep(story.COUNT_PAUSE_SECONDS)


class Awaited:
    """Runs each command of a client in an event loop."""

    def __getattr__(self, command):
        return lambda *arguments: asyncio.run(getattr(AIOKafka(), command)(*arguments))


story.tell(Awaited())
