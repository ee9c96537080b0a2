import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.tools.streams.StreamsGroupCommand;

/** Runs kafka-streams-groups once for each line of its input, which saves the start of a JVM for each command. */
public final class Commands {
    private Commands() {}

    public static void main(String[] none) {
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))
                .lines()
                .forEach(line -> System.out.println("\nexit code " + StreamsGroupCommand.execute(line.split(" "))));
    }
}
