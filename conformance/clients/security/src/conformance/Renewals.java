package conformance;

import static conformance.Logins.FILES;
import static conformance.Scenarios.check;
import static conformance.Scenarios.same;

import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.Node;

/** Sessions and certificates are renewed while transactions run without a pause. */
final class Renewals {
    private static final long SESSION_S = 5;
    private static final long DURATION_S = Long.parseLong(System.getenv("REAUTHENTICATION_S"));
    private static final String REAUTHENTICATIONS = "successful-reauthentication-total";

    private Renewals() {}

    /** The proof is the client's own count of re-authentications (KIP-368), on connections that were never closed. */
    static String reauthentication() throws Exception {
        try (Issuer issuer = new Issuer();
                Application scram = new Application("app-session", Map.of());
                Application token = new Application("service-session", issuer.login("oncelog"))) {
            List<Application> both = List.of(scram, token);
            String load = underLoad(both, () -> Thread.sleep(DURATION_S * 1000));
            for (Application application : both) {
                long renewed = Application.count(application.producer.metrics(), REAUTHENTICATIONS);
                // A session ends only at the next request, so a busy machine may fit in one fewer.
                check(renewed >= DURATION_S / SESSION_S - 1, "a producer re-authenticated only " + renewed + " times");
                same(0L, application.count("failed-reauthentication-total"), "failed re-authentications");
            }
            return "%d s, producers re-authenticated %d times with SCRAM and %d with OAUTHBEARER, %s".formatted(
                    DURATION_S, Application.count(scram.producer.metrics(), REAUTHENTICATIONS),
                    Application.count(token.producer.metrics(), REAUTHENTICATIONS), load);
        }
    }

    /** First a symbolic link is swapped, as Kubernetes does. Then the files are overwritten one after the other. */
    static String certificateExchange() throws Exception {
        try (Application scram = new Application("app-exchange", Map.of());
                Application mutual = new Application("client-exchange", Logins.certificate("first"))) {
            same(Set.of(certificate("first", "server.crt")), served(), "the certificate before the exchange");
            return "2 exchanges, " + underLoad(List.of(scram, mutual), () -> {
                Files.move(Files.createSymbolicLink(FILES.resolve("next"), FILES.resolve("second/certs")),
                        FILES.resolve("current"), StandardCopyOption.ATOMIC_MOVE);
                awaitCertificate("second");
                for (String file : List.of("server.key", "server.crt")) {
                    Files.write(FILES.resolve("current/" + file), Files.readAllBytes(FILES.resolve("first/certs/" + file)));
                }
                awaitCertificate("first");
            });
        }
    }

    private static void awaitCertificate(String folder) throws Exception {
        Set<Certificate> expected = Set.of(certificate(folder, "server.crt"));
        Scenarios.until("the " + folder + " certificate is served", Duration.ofSeconds(60), () -> served().equals(expected));
        Application.once("app-trusts-" + folder,
                Map.of("ssl.truststore.location", FILES.resolve(folder + "/certs/ca.crt").toString()));
    }

    /** Fails if a transaction fails or a connection is closed while the action is done. */
    private static String underLoad(List<Application> applications, Scenarios.Deed action) throws Exception {
        AtomicBoolean running = new AtomicBoolean(true);
        List<FutureTask<Long>> loads = new ArrayList<>();
        applications.forEach(Application::start);
        for (Application application : applications) {
            long closed = application.count("connection-close-total");
            FutureTask<Long> load = new FutureTask<>(() -> {
                while (running.get()) {
                    application.transact();
                }
                application.transact();
                same(closed, application.count("connection-close-total"), "closed connections");
                return application.transactions();
            });
            loads.add(load);
            new Thread(load).start();
        }
        long transactions = 0;
        try {
            action.run();
        } finally {
            running.set(false);
            for (FutureTask<Long> load : loads) {
                transactions += load.get();
            }
        }
        return transactions + " transactions, none failed, no connection closed";
    }

    /** The certificates of all brokers. */
    private static Set<Certificate> served() throws Exception {
        Set<Certificate> served = new HashSet<>();
        try (Admin admin = Admin.create(Connection.settings())) {
            for (Node broker : admin.describeCluster().nodes().get()) {
                served.add(servedBy(broker));
            }
        }
        return served;
    }

    /** The certificate that a new connection gets. The context is new each time, so no session is resumed. */
    private static Certificate servedBy(Node broker) throws Exception {
        KeyStore roots = KeyStore.getInstance("PKCS12");
        roots.load(null, null);
        for (String folder : List.of("first", "second")) {
            roots.setCertificateEntry(folder, certificate(folder, "ca.crt"));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(roots);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        try (var socket = (SSLSocket) context.getSocketFactory().createSocket(broker.host(), broker.port())) {
            socket.startHandshake();
            return socket.getSession().getPeerCertificates()[0];
        }
    }

    private static Certificate certificate(String folder, String file) throws Exception {
        try (InputStream pem = Files.newInputStream(FILES.resolve(folder + "/certs/" + file))) {
            return CertificateFactory.getInstance("X.509").generateCertificate(pem);
        }
    }
}
