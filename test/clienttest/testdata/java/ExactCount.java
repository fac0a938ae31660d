import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** Writes the running count of "in" to "out" until it is killed. Arguments: address, state directory. */
public class ExactCount {
    public static void main(String[] arguments) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("in", Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, value) -> "all", Grouped.with(Serdes.String(), Serdes.String()))
            .count().toStream().mapValues(count -> count.toString())
            .to("out", Produced.with(Serdes.String(), Serdes.String()));
        Properties settings = new Properties();
        settings.putAll(Client.settings(arguments[0], "application.id", "exact", "state.dir", arguments[1],
            "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", "0", "main.consumer.session.timeout.ms", "6000"));
        new KafkaStreams(builder.build(), settings).start();
    }
}
