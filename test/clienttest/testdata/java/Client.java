import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Apache Kafka's own client; see doc.go for the commands, story.py for the records.
 * What is here exists since Kafka 2.8, so that old and new clients are driven by one source.
 */
public class Client {
    static final long PATIENCE_MILLISECONDS = 60_000;
    static final long COUNT_PAUSE_MILLISECONDS = 200;
    static final int RECORDS = 10; // of each codec
    static final String NAME = System.getProperty("client", "java");

    static Map<String, Object> settings(String address, String... more) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", address);
        for (int at = 0; at < more.length; at += 2) settings.put(more[at], more[at + 1]);
        System.getenv().getOrDefault("CLIENT_SETTINGS", "").lines().map(line -> line.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
        return settings;
    }

    static void expect(String what, Object got, Object wanted) {
        if (!got.equals(wanted)) throw new AssertionError(what + ": got " + got + ", not " + wanted);
    }

    static void until(String what, Callable<Boolean> happened) throws Exception {
        long deadline = System.nanoTime() + PATIENCE_MILLISECONDS * 1_000_000;
        while (!happened.call()) {
            if (System.nanoTime() > deadline) throw new AssertionError("never happened: " + what);
        }
    }

    static void write(String address, String topic) throws Exception {
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            Map<String, Object> settings = settings(address, "compression.type", codec, "enable.idempotence", "true", "linger.ms", "20");
            try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                List<Future<RecordMetadata>> sent = new ArrayList<>();
                for (int number = 0; number < RECORDS; number++) {
                    String key = NAME + "-" + codec + "-" + number;
                    String value = number == RECORDS - 1 ? null : (key + " ").repeat(20);
                    ProducerRecord<String, String> record = new ProducerRecord<>(topic, key, value);
                    record.headers().add("origin", NAME.getBytes());
                    sent.add(producer.send(record));
                }
                for (Future<RecordMetadata> one : sent) one.get();
            }
        }
    }

    static void pipe(String address, String topic) throws Exception {
        Map<String, Object> settings = settings(address, "enable.idempotence", "true", "batch.size", "1");
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
                List<Future<RecordMetadata>> sent = new ArrayList<>();
                for (String value : input.nextLine().split(" ")) sent.add(producer.send(new ProducerRecord<>(topic, value)));
                for (Future<RecordMetadata> one : sent) one.get();
                System.out.println("done");
            }
        }
    }

    static KafkaConsumer<String, String> member(String address, String topic, String group, String... more) {
        Map<String, Object> settings = settings(address, more);
        settings.put("group.id", group);
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(Collections.singleton(topic));
        return consumer;
    }

    static void read(String address, String topic, String group, int count) {
        try (KafkaConsumer<String, String> consumer = member(address, topic, group, "max.poll.records", "1")) {
            for (int left = count; left > 0; ) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofSeconds(1))) {
                    List<String> headers = new ArrayList<>();
                    for (Header header : record.headers()) headers.add(header.key() + ":" + new String(header.value()));
                    String value = record.value() == null ? "null" : record.value().trim();
                    System.out.println(record.key() + "\t" + value + "\t" + String.join(",", headers));
                    consumer.commitSync(Map.of(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1)));
                    left--;
                }
            }
        }
    }

    /** Two members share four partitions; then one of them leaves. */
    static void share(String address, String topic, String group, String... more) throws Exception {
        KafkaConsumer<String, String> first = member(address, topic, group, more);
        until("the first has all", () -> poll(first) == 4);
        KafkaConsumer<String, String> second = member(address, topic, group, more);
        until("both have half", () -> poll(first) + 10 * poll(second) == 22);
        first.close();
        until("the second has all", () -> poll(second) == 4);
        second.close();
    }

    /** A member answers a rebalance only while it polls. */
    static int poll(KafkaConsumer<String, String> member) {
        member.poll(Duration.ofMillis(100));
        return member.assignment().size();
    }

    static void admin(String address, String topic) throws Exception {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        try (AdminClient admin = AdminClient.create(settings(address))) {
            admin.createTopics(List.of(new NewTopic(topic, 2, (short) 1).configs(Map.of("retention.ms", "3600000")))).all().get();
            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
            try (KafkaConsumer<String, String> consumer = member(address, topic, "unused")) {
                expect("partitions", consumer.partitionsFor(topic).size(), 3);
            }
            AlterConfigOp change = new AlterConfigOp(new ConfigEntry("retention.ms", "7200000"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
            expect("retention.ms", admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value(), "7200000");
            expect("brokers", admin.describeCluster().nodes().get().size(), Integer.parseInt(System.getenv().getOrDefault("BROKER_COUNT", "1")));
            admin.listConsumerGroups().all().get();
            admin.deleteRecords(Map.of(new TopicPartition(topic, 0), RecordsToDelete.beforeOffset(0))).all().get();
            admin.deleteTopics(List.of(topic)).all().get();
        }
    }

    static void transact(String address, String topic) throws Exception {
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings(address, "transactional.id", NAME), new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "key", "aborted")).get();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "key", "committed"));
            producer.commitTransaction();
        }
    }

    static void follow(String address, String topic, String group) {
        Map<String, Object> settings = settings(address, "group.id", group, "auto.offset.reset", "earliest");
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) consumer.poll(Duration.ofSeconds(1));
        }
    }

    static void count(String address, String topic, String group) throws Exception {
        try (KafkaConsumer<String, String> consumer = member(address, topic, group);
                KafkaProducer<String, String> producer = new KafkaProducer<>(settings(address, "transactional.id", group), new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (long number = 1; ; number++) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, Long.toString(number)));
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(number)), consumer.groupMetadata());
                producer.commitTransaction();
                Thread.sleep(COUNT_PAUSE_MILLISECONDS);
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        String address = arguments[1], topic = arguments[2];
        switch (arguments[0]) {
            case "write": write(address, topic); break;
            case "pipe": pipe(address, topic); break;
            case "read": read(address, topic, arguments[3], Integer.parseInt(arguments[4])); break;
            case "share":
                share(address, topic, arguments[3]);
                share(address, topic, arguments[3] + "-cooperative", "partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
                break;
            case "share-consumer": share(address, topic, arguments[3], "group.protocol", "consumer"); break;
            case "admin": admin(address, topic); break;
            case "transact": transact(address, topic); break;
            case "follow": follow(address, topic, arguments[3]); break;
            case "count": count(address, topic, arguments[3]); break;
            default: throw new IllegalArgumentException(arguments[0]);
        }
    }
}
