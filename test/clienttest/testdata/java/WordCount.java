import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Kafka Streams counts words, loses its local state, and goes on from the changelog.
 * Arguments: address, topic of lines, topic of counts, application id, directory of its state.
 */
public class WordCount {
    static final int LINES = 100;

    public static void main(String[] arguments) throws Exception {
        String address = arguments[0], lines = arguments[1], counts = arguments[2], application = arguments[3];
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(lines, Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with("words", Serdes.String(), Serdes.String()))
            .count(Materialized.as("counts"))
            .toStream().to(counts, Produced.with(Serdes.String(), Serdes.Long()));

        Properties settings = new Properties();
        settings.putAll(Client.settings(address, "application.id", application, "state.dir", arguments[4],
            "commit.interval.ms", "200", "processing.guarantee", "at_least_once",
            "main.consumer.session.timeout.ms", "6000")); // an application does not leave its group when it is closed

        Map<String, Long> seen = new HashMap<>();
        try (KafkaConsumer<String, Long> reader = new KafkaConsumer<>(Client.settings(address, "group.id", application + "-reader", "auto.offset.reset", "earliest"),
                new StringDeserializer(), new LongDeserializer())) {
            reader.subscribe(List.of(counts));
            for (long life = 1; life <= 2; life++) {
                long expected = life * LINES;
                try (KafkaProducer<String, String> producer = new KafkaProducer<>(Client.settings(address), new StringSerializer(), new StringSerializer())) {
                    for (int line = 0; line < LINES; line++) producer.send(new ProducerRecord<>(lines, "line " + line, "to be or not to be"));
                }
                KafkaStreams streams = new KafkaStreams(builder.build(), settings);
                streams.start();
                Client.until("every word of life " + life + " is counted", () -> {
                    reader.poll(Duration.ofMillis(100)).forEach(record -> seen.put(record.key(), record.value()));
                    return seen.equals(Map.of("to", 2 * expected, "be", 2 * expected, "or", expected, "not", expected));
                });
                streams.close(Duration.ofSeconds(30));
                streams.cleanUp();
            }
        }
        try (AdminClient admin = AdminClient.create(Client.settings(address))) {
            Set<String> topics = admin.listTopics().names().get();
            Client.expect("internal topics", topics.containsAll(List.of(application + "-words-repartition", application + "-counts-changelog")), true);
        }
    }
}
