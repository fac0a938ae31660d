// kafkajs; see ../doc.go for the commands, ../python/story.py for the records.
import { createInterface } from "node:readline";
import { decompress as zstd } from "fzstd";
import kafkajs from "kafkajs";
import snappy from "kafkajs-snappy";
import lz4 from "lz4-napi";

const { CompressionCodecs, CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = kafkajs;
CompressionCodecs[CompressionTypes.Snappy] = snappy;
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: async (encoder) => lz4.compressFrame(encoder.buffer),
  decompress: async (bytes) => lz4.decompressFrame(bytes),
});
// There is no small package that compresses with zstd, so that is only read.
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  decompress: async (bytes) => Buffer.from(zstd(bytes)),
});

const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4 };
const recordsOfACodec = 10;
const countPauseMilliseconds = 200;
const patienceMilliseconds = 60_000;

/**
 * Repeats work that creates its own producer. kafkajs does not retry EndTxn when the coordinator moves, and its
 * producer is unusable afterwards. It also sends each FindCoordinator to a random cached broker and does not refresh
 * the cache if that broker is stopped, so every retry can pick the same one. A new producer has a new cache.
 * @param {(repeated: boolean) => Promise<void>} work
 */
async function retrying(work) {
  for (let repeated = false; ; repeated = true) {
    try {
      return await work(repeated);
    } catch (error) {
      if (!error.retriable && error.cause?.code !== "ECONNREFUSED") throw error;
      console.error(error.message);
    }
  }
}

/**
 * Ends the previous producer's transaction, and returns the group's offset or 0.
 * @param {import("kafkajs").Kafka} kafka
 * @param {import("kafkajs").Producer} producer
 * @param {string} topic
 * @param {string} group
 */
async function lastCommitted(kafka, producer, topic, group) {
  await (await producer.transaction()).abort();
  const admin = kafka.admin();
  const [{ partitions }] = await admin.fetchOffsets({ groupId: group, topics: [topic] }).finally(() => admin.disconnect());
  return Math.max(0, ...partitions.map(({ offset }) => Number(offset)));
}

/**
 * Continues after the last committed number with a new producer.
 * @param {import("kafkajs").Kafka} kafka
 * @param {string} topic
 * @param {string} group
 * @returns {Promise<never>}
 */
async function countFromCommitted(kafka, topic, group) {
  const producer = kafka.producer({ transactionalId: group, maxInFlightRequests: 1, idempotent: true });
  await producer.connect();
  for (let number = (await lastCommitted(kafka, producer, topic, group)) + 1; ; number++) {
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [{ value: String(number) }] });
    await transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic, partitions: [{ partition: 0, offset: String(number) }] }] });
    await transaction.commit();
    await new Promise((resolve) => setTimeout(resolve, countPauseMilliseconds));
  }
}

function records(codec) {
  return Array.from({ length: recordsOfACodec }, (_, number) => {
    const key = `kafkajs-${codec}-${number}`;
    return { key, value: number === recordsOfACodec - 1 ? null : `${key} `.repeat(20), headers: { origin: "kafkajs" } };
  });
}

function show({ key, value, headers }) {
  const named = Object.entries(headers ?? {}).map(([name, content]) => `${name}:${content}`);
  console.log([key, value === null ? "null" : value.toString().trim(), named.join(",")].join("\t"));
}

function expect(what, got, wanted) {
  if (JSON.stringify(got) !== JSON.stringify(wanted)) {
    throw new Error(`${what}: got ${JSON.stringify(got)}, not ${JSON.stringify(wanted)}`);
  }
}

async function until(what, happened) {
  const deadline = Date.now() + patienceMilliseconds;
  while (!happened()) {
    if (Date.now() > deadline) throw new Error(`never happened: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

const connect = (address) => new Kafka({ brokers: address.split(","), logLevel: logLevel.NOTHING, ...JSON.parse(process.env.CLIENT_SETTINGS ?? "{}") });

// member joins a group and notes how many partitions it has.
async function member(kafka, topic, group) {
  const consumer = kafka.consumer({ groupId: group });
  const joined = { consumer, partitions: 0 };
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    joined.partitions = (payload.memberAssignment[topic] ?? []).length;
  });
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
  return joined;
}

const commands = {
  async write(kafka, topic) {
    for (const [name, compression] of Object.entries(codecs)) {
      const producer = kafka.producer({ idempotent: true });
      await producer.connect();
      await producer.send({ topic, compression, messages: records(name) });
      await producer.disconnect();
    }
  },

  async pipe(kafka, topic) {
    const producer = kafka.producer({ idempotent: true });
    await producer.connect();
    for await (const line of createInterface({ input: process.stdin })) {
      for (const value of line.split(" ")) await producer.send({ topic, messages: [{ value }] });
      console.log("done");
    }
    await producer.disconnect();
  },

  async read(kafka, topic, group, count) {
    const consumer = kafka.consumer({ groupId: group });
    let left = Number(count);
    let done;
    const finished = new Promise((resolve, reject) => {
      done = resolve;
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    });
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ topic, partition, message }) => {
        if (left === 0) return;
        show(message);
        await consumer.commitOffsets([{ topic, partition, offset: String(Number(message.offset) + 1) }]);
        if (--left === 0) done();
      },
    });
    await finished;
    await consumer.disconnect();
  },

  async share(kafka, topic, group) {
    const first = await member(kafka, topic, group);
    await until("the first has all", () => first.partitions === 4);
    const second = await member(kafka, topic, group);
    await until("both have half", () => first.partitions === 2 && second.partitions === 2);
    await first.consumer.disconnect();
    await until("the second has all", () => second.partitions === 4);
    await second.consumer.disconnect();
  },

  async admin(kafka, topic) {
    const admin = kafka.admin();
    const resource = { type: ConfigResourceTypes.TOPIC, name: topic };
    await admin.connect();
    await admin.createTopics({ topics: [{ topic, numPartitions: 2, configEntries: [{ name: "retention.ms", value: "3600000" }] }] });
    await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] });
    expect("partitions", (await admin.fetchTopicOffsets(topic)).length, 3);
    await admin.alterConfigs({ resources: [{ ...resource, configEntries: [{ name: "retention.ms", value: "7200000" }] }] });
    const { resources } = await admin.describeConfigs({ resources: [{ ...resource, configNames: ["retention.ms"] }] });
    expect("retention.ms", resources[0].configEntries.map((entry) => entry.configValue), ["7200000"]);
    await admin.listGroups();
    expect("brokers", (await admin.describeCluster()).brokers.length, Number(process.env.BROKER_COUNT ?? 1));
    await admin.deleteTopics({ topics: [topic] });
    await admin.disconnect();
  },

  async transact(kafka, topic) {
    await retrying(async (repeated) => {
      const producer = kafka.producer({ transactionalId: "kafkajs", maxInFlightRequests: 1, idempotent: true });
      try {
        await producer.connect();
        if (repeated && (await lastCommitted(kafka, producer, topic, topic)) > 0) return;
        for (const [value, end] of [["aborted", "abort"], ["committed", "commit"]]) {
          const transaction = await producer.transaction();
          await transaction.send({ topic, messages: [{ key: "key", value }] });
          await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions: [{ partition: 0, offset: "1" }] }] });
          await transaction[end]();
        }
      } finally {
        await producer.disconnect();
      }
    });
  },

  async follow(kafka, topic, group) {
    const consumer = kafka.consumer({ groupId: group });
    await consumer.subscribe({ topic, fromBeginning: true });
    // Without a threshold, kafkajs commits a marker's offset only with a later record, also on Kafka.
    await consumer.run({ autoCommitThreshold: 1, eachMessage: async () => {} });
  },

  async count(kafka, topic, group) {
    await retrying(() => countFromCommitted(kafka, topic, group));
  },
};

const [command, address, ...parameters] = process.argv.slice(2);
await commands[command](connect(address), ...parameters);
