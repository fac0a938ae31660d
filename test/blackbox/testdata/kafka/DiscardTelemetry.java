import org.apache.kafka.common.metrics.JmxReporter;
import org.apache.kafka.server.telemetry.ClientTelemetry;
import org.apache.kafka.server.telemetry.ClientTelemetryReceiver;

/** Kafka offers the telemetry APIs only with such a class in metric.reporters. */
public class DiscardTelemetry extends JmxReporter implements ClientTelemetry {
    @Override
    public ClientTelemetryReceiver clientReceiver() {
        return (context, payload) -> payload.data();
    }
}
