import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** ReadCommitted BROKERS TOPIC POSITION prints the committed values of partition 0. POSITION is "beginning" or "s@MILLIS", as in kcat. */
public class ReadCommitted {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "isolation.level", "read_committed", "auto.offset.reset", "none");
        TopicPartition partition = new TopicPartition(arguments[1], 0);
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            if (arguments[2].equals("beginning")) {
                consumer.seekToBeginning(List.of(partition));
            } else {
                long millis = Long.parseLong(arguments[2].substring("s@".length()));
                consumer.seek(partition, consumer.offsetsForTimes(Map.of(partition, millis)).get(partition).offset());
            }
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println(record.value()));
            }
        }
    }
}
