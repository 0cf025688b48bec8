package harness;

import java.io.IOException;
import java.util.List;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.requests.DescribeDelegationTokenRequest;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsRequest;
import org.apache.kafka.common.requests.DescribeUserScramCredentialsResponse;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.security.token.delegation.TokenInformation;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.test.TestUtils;

/** Answers a test's questions about a broker's delegation tokens and SCRAM users with requests. */
public final class CredentialView {
    private CredentialView() {}

    static DelegationTokenCache tokenCache(Broker broker) {
        return new View<>(DelegationTokenCache.class).with("tokens", call -> tokens(broker)).build();
    }

    /** Waits until the broker has the user's credential for the mechanism. */
    public static void awaitScramCredential(Broker broker, String user, String mechanism) throws InterruptedException {
        byte type = ScramMechanism.fromMechanismName(mechanism).type();
        TestUtils.waitForCondition(() -> hasCredential(broker, user, type), "broker " + broker.id + " has no credential for " + user);
    }

    private static List<TokenInformation> tokens(Broker broker) throws IOException {
        var request = new DescribeDelegationTokenRequest.Builder(null).build();
        DescribeDelegationTokenResponse response = broker.send(request, DescribeDelegationTokenResponse.class);
        return Connection.requireSuccess(response).tokens().stream().map(DelegationToken::tokenInfo).toList();
    }

    private static boolean hasCredential(Broker broker, String user, byte mechanism) throws IOException {
        var request = new DescribeUserScramCredentialsRequest.Builder(new DescribeUserScramCredentialsRequestData()).build();
        return broker.send(request, DescribeUserScramCredentialsResponse.class).data().results().stream()
            .filter(result -> result.user().equals(user))
            .flatMap(result -> result.credentialInfos().stream())
            .anyMatch(credential -> credential.mechanism() == mechanism);
    }
}
