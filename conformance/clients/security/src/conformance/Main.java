package conformance;

import static conformance.Scenarios.scenario;

import java.time.Duration;
import org.apache.kafka.common.utils.AppInfoParser;

/** The scenarios that need a secured broker. secure.sh sets up the listeners, users and files. */
public final class Main {
    private Main() {}

    public static void main(String[] args) {
        Scenarios.version("kafka-clients", AppInfoParser.getVersion());
        Scenarios.limit(Duration.ofSeconds(180));
        scenario("plain", () -> Logins.withPassword("PLAIN"));
        scenario("scram-sha-256", () -> Logins.withPassword("SCRAM-SHA-256"));
        scenario("scram-sha-512", () -> Logins.withPassword("SCRAM-SHA-512"));
        scenario("oauthbearer", Logins::withToken);
        scenario("mtls", Logins::withCertificate);
        scenario("fewest-acls", FewestAcls::eachIsNeeded);
        scenario("reauthentication", Renewals::reauthentication);
        scenario("certificate-exchange", Renewals::certificateExchange);
        Scenarios.end();
    }
}
