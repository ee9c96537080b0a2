package conformance;

import static conformance.Scenarios.refused;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.errors.SslAuthenticationException;
import org.apache.kafka.common.errors.TransactionalIdAuthorizationException;

/** Each way to authenticate. A principal may use only the names that begin with its own, which shows who it became. */
final class Logins {
    static final Path FILES = Path.of(System.getenv("SECURE_DIR"));
    static final String PASSWORD = System.getenv("SASL_PASSWORD");

    private Logins() {}

    static Map<String, String> password(String mechanism, String user, String password) {
        String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
        return Map.of("sasl.mechanism", mechanism, "sasl.jaas.config",
                "org.apache.kafka.common.security.%s required username=\"%s\" password=\"%s\";"
                        .formatted(module, user, password));
    }

    static Map<String, String> certificate(String folder) throws IOException {
        return Map.of("bootstrap.servers", System.getenv("BOOTSTRAP_MTLS"), "security.protocol", "SSL",
                "ssl.keystore.type", "PEM",
                "ssl.keystore.key", Files.readString(FILES.resolve(folder + "/certs/client.key")),
                "ssl.keystore.certificate.chain", Files.readString(FILES.resolve(folder + "/certs/client.crt")));
    }

    static String withPassword(String mechanism) throws Exception {
        worksOnlyWith("app-" + mechanism, password(mechanism, "app", PASSWORD));
        refused(SaslAuthenticationException.class, () -> connect(password(mechanism, "app", "wrong")));
        refused(SaslAuthenticationException.class, () -> connect(password(mechanism, "unknown", PASSWORD)));
        return "a wrong password and an unknown user are refused";
    }

    static String withToken() throws Exception {
        try (Issuer issuer = new Issuer()) {
            worksOnlyWith("service-token", issuer.login("oncelog"));
            refused(SaslAuthenticationException.class, () -> connect(issuer.login("another")));
        }
        return "a token for another audience is refused";
    }

    static String withCertificate() throws Exception {
        worksOnlyWith("client-certificate", certificate("first"));
        refused(SslAuthenticationException.class, () -> connect(certificate("second")));
        return "a certificate of another CA is refused";
    }

    private static void worksOnlyWith(String name, Map<String, String> login) throws Exception {
        Application.once(name, login);
        refused(TransactionalIdAuthorizationException.class, () -> Application.once("foreign", login));
    }

    private static void connect(Map<String, String> login) throws Exception {
        try (Admin admin = Admin.create(Connection.settings(login))) {
            admin.listTopics().names().get();
        }
    }
}
