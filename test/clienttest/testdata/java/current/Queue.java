import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Queue BROKERS TOPIC GROUP; see queue_test.go. It uses both acquire modes, and renews the locks of the numbers that end in 2. */
public class Queue {
    static final int RECORDS = 100;
    static final int EXACT_LIMIT = 5;
    static final Set<Integer> finished = new HashSet<>();
    static final Set<Integer> retried = new HashSet<>();
    static final Set<Integer> renewed = new HashSet<>();

    public static void main(String[] arguments) {
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", arguments[0]), new StringSerializer(), new StringSerializer())) {
            for (int number = 0; number < RECORDS; number++) {
                producer.send(new ProducerRecord<>(arguments[1], number % 3, null, Integer.toString(number)));
            }
        }
        try (KafkaShareConsumer<String, String> exact = worker(arguments, "record_limit"); KafkaShareConsumer<String, String> batches = worker(arguments, "batch_optimized")) {
            while (finished.isEmpty()) {
                work(exact, EXACT_LIMIT);
            }
            while (finished.size() < RECORDS) {
                work(exact, EXACT_LIMIT);
                work(batches, RECORDS);
            }
        }
    }

    static KafkaShareConsumer<String, String> worker(String[] arguments, String mode) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", arguments[2],
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", mode, "max.poll.records", EXACT_LIMIT);
        KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[1]));
        return consumer;
    }

    static void work(KafkaShareConsumer<String, String> consumer, int limit) {
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
            require(limit-- > 0, "more records than max.poll.records");
            consumer.acknowledge(record, verdict(Integer.parseInt(record.value()), record.deliveryCount().orElseThrow()));
        }
        consumer.commitSync().forEach((partition, error) -> require(error.isEmpty(), partition + ": " + error));
    }

    static AcknowledgeType verdict(int number, short count) {
        require(count == (retried.contains(number) ? 2 : 1), number + " has delivery count " + count);
        if (number % 10 == 1 && retried.add(number)) {
            return AcknowledgeType.RELEASE;
        }
        if (number % 10 == 2 && renewed.add(number)) {
            return AcknowledgeType.RENEW;
        }
        require(finished.add(number), number + " was delivered after it was finished");
        return number % 10 == 0 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }

    static void require(boolean condition, String problem) {
        if (!condition) {
            throw new AssertionError(problem);
        }
    }
}
