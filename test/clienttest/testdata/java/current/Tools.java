import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs Kafka's tools in one JVM. Each input line is a class and its arguments; "EXIT code" follows its output. */
public class Tools {
    public static void main(String[] unused) throws Exception {
        var commands = new BufferedReader(new InputStreamReader(System.in));
        var output = new PrintStream(System.out, true) {
            @Override
            public void close() {
                flush();
            }
        };
        System.setOut(output);
        System.setErr(output);
        for (String line; (line = commands.readLine()) != null; ) {
            System.setIn(new ByteArrayInputStream("typed\n".getBytes()));
            output.println("\nEXIT " + run(line.split(" +")));
        }
        Runtime.getRuntime().halt(0);
    }

    static int run(String[] words) {
        var exit = new CompletableFuture<Integer>();
        Exit.setExitProcedure((code, message) -> {
            exit.complete(code);
            while (true) {
                LockSupport.park(); // the tool would catch an exception
            }
        });
        new Thread(() -> {
            try {
                Object arguments = Arrays.copyOfRange(words, 1, words.length);
                Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class).invoke(null, arguments);
                exit.complete(0);
            } catch (Throwable failure) {
                failure.printStackTrace();
                exit.complete(1);
            }
        }).start();
        return exit.join();
    }
}
