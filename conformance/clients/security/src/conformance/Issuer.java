package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.Signature;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Instant;
import java.util.Base64;
import java.util.Map;

/** A token endpoint on loopback for Kafka's own login handler. It signs with the key whose JWKS the broker has. */
final class Issuer implements AutoCloseable {
    private static final String PACKAGE = "org.apache.kafka.common.security.oauthbearer.";

    private final HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);

    Issuer() throws IOException {
        server.start();
    }

    /** The settings of a client that gets a token for the subject `service` and this audience. */
    Map<String, String> login(String audience) throws IOException, GeneralSecurityException {
        byte[] answer = "{\"access_token\":\"%s\"}".formatted(token(audience)).getBytes(UTF_8);
        server.createContext("/" + audience, exchange -> {
            try (exchange) {
                exchange.sendResponseHeaders(200, answer.length);
                exchange.getResponseBody().write(answer);
            }
        });
        String url = "http://127.0.0.1:" + server.getAddress().getPort() + "/" + audience;
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
        return Map.of("sasl.mechanism", "OAUTHBEARER",
                "sasl.jaas.config", PACKAGE + "OAuthBearerLoginModule required;",
                "sasl.login.callback.handler.class", PACKAGE + "OAuthBearerLoginCallbackHandler",
                "sasl.oauthbearer.token.endpoint.url", url,
                "sasl.oauthbearer.client.credentials.client.id", "service",
                "sasl.oauthbearer.client.credentials.client.secret", "unchecked");
    }

    private static String token(String audience) throws IOException, GeneralSecurityException {
        long now = Instant.now().getEpochSecond();
        String header = "{\"alg\":\"RS256\",\"kid\":\"conformance\"}";
        String claims = "{\"iss\":\"conformance\",\"sub\":\"service\",\"aud\":\"%s\",\"iat\":%d,\"exp\":%d}"
                .formatted(audience, now, now + 3600);
        String signed = encode(header.getBytes(UTF_8)) + "." + encode(claims.getBytes(UTF_8));
        String pem = Files.readString(Logins.FILES.resolve("issuer.key"));
        byte[] key = Base64.getMimeDecoder().decode(pem.replaceAll("-----.*-----", ""));
        Signature signature = Signature.getInstance("SHA256withRSA");
        signature.initSign(KeyFactory.getInstance("RSA").generatePrivate(new PKCS8EncodedKeySpec(key)));
        signature.update(signed.getBytes(UTF_8));
        return signed + "." + encode(signature.sign());
    }

    private static String encode(byte[] bytes) {
        return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
    }

    @Override
    public void close() {
        server.stop(0);
    }
}
