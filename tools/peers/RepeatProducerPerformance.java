import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.tools.ProducerPerformance;

/** Calls ProducerPerformance for each line of tab-separated arguments, and prints END after each call. */
public class RepeatProducerPerformance {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            ProducerPerformance.main(line.split("\t"));
            System.out.println("END");
        }
    }
}
