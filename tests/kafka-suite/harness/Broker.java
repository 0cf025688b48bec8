package harness;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import kafka.network.SocketServer;
import kafka.server.BrokerServer;
import kafka.server.KafkaApis;
import kafka.server.ReplicaManager;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.storage.internals.log.LogManager;
import scala.Option;

/** Replaces a {@link BrokerServer}. Each public method is the body of the one with the same name. */
public final class Broker {
    private static final Pattern SCRAM_USER = Pattern.compile("(.+)=\\[name=(.+),password=(.+)]");
    private static final int SCRAM_ITERATIONS = 4096;

    final BrokerServer server;
    final int id;
    final MetadataView metadata = new MetadataView(this);
    private final ReplicaView replicas = new ReplicaView(this);
    private final List<Relay> relays = new ArrayList<>();
    private volatile Settings settings;
    private volatile ServerProcess process;
    private volatile boolean isRunning;
    private Connection connection;

    Broker(BrokerServer server) {
        this.server = server;
        id = server.config().nodeId();
    }

    public void startup() throws Exception {
        if (!isShutdown()) {
            return;
        }
        closeSockets();
        settings = Settings.ofBroker(server.sharedServer());
        for (String directory : server.config().logDirs()) {
            if (Cluster.isFirstUse(directory)) {
                // Trimaran rejects a directory that Kafka has formatted.
                Files.deleteIfExists(Path.of(directory, "meta.properties"));
            }
        }
        for (Map.Entry<String, String> relayed : settings.relayedUsers.entrySet()) {
            String listener = relayed.getKey();
            relays.add(new Relay(Ports.of(id, listener), Ports.of(id, Settings.behindRelay(listener)), relayed.getValue()));
        }
        process = Cluster.launch("broker-" + id, settings);
        process.awaitHealth("ready"::equals);
        isRunning = true;
        for (String user : Cluster.takeScramUsers()) {
            createScramUser(user);
        }
    }

    /** Creates a user from an argument of {@code kafka-storage format --add-scram}. */
    private void createScramUser(String argument) throws Exception {
        Matcher parts = SCRAM_USER.matcher(argument);
        if (!parts.matches()) {
            throw new IllegalArgumentException("the harness cannot parse the SCRAM user " + argument);
        }
        ScramCredentialInfo info = new ScramCredentialInfo(ScramMechanism.fromMechanismName(parts.group(1)), SCRAM_ITERATIONS);
        try (Admin admin = admin()) {
            admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(parts.group(2), info, parts.group(3))))
                .all().get();
        }
    }

    private Admin admin() {
        return Admin.create(Map.of(
            "bootstrap.servers", "localhost:" + Ports.of(id, settings.inspectedListener),
            "security.protocol", settings.needsLogin() ? "SASL_PLAINTEXT" : "PLAINTEXT",
            "sasl.mechanism", "PLAIN",
            "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\""
                + Settings.HARNESS_USER + "\" password=\"" + Connection.PASSWORD + "\";"));
    }

    public void shutdown() throws IOException, InterruptedException {
        if (!isShutdown()) {
            // Tests also read the metadata cache of a stopped broker.
            metadata.current();
        }
        isRunning = false;
        if (process != null) {
            process.stop();
        }
        closeSockets();
    }

    /** Returns at once, because {@link #shutdown} waits for the process. */
    public void awaitShutdown() {}

    public boolean isShutdown() {
        return !isRunning || !process.isAlive();
    }

    synchronized void closeSockets() {
        relays.forEach(relay -> Utils.closeQuietly(relay, "relay"));
        relays.clear();
        Utils.closeQuietly(connection, "connection");
        connection = null;
    }

    /** Sends a request to this broker, as a super user if there is an authoriser. */
    synchronized <R extends AbstractResponse> R send(AbstractRequest request, Class<R> response) throws IOException {
        if (connection != null) {
            try {
                return response.cast(connection.send(request));
            } catch (IOException closedWhileIdle) {
                connection.close();
            }
        }
        connection = new Connection(Ports.of(id, settings.inspectedListener), settings.needsLogin() ? Settings.HARNESS_USER : null);
        return response.cast(connection.send(request));
    }

    public BrokerState brokerState() {
        return isShutdown() ? BrokerState.NOT_RUNNING : BrokerState.RUNNING;
    }

    public int boundPort(ListenerName listener) {
        return Ports.of(id, listener.value());
    }

    public SocketServer socketServer() {
        return new View<>(SocketServer.class)
            .with("boundPort", call -> boundPort(call.getArgument(0)))
            .with("config", call -> server.config())
            .build();
    }

    public KRaftMetadataCache metadataCache() {
        return metadata.cache();
    }

    public LogManager logManager() {
        return replicas.logManager();
    }

    public ReplicaManager replicaManager() {
        return replicas.replicaManager();
    }

    public Option<Plugin<Authorizer>> authorizerPlugin() {
        return AuthorizerView.plugin(server.config(), () -> isShutdown() ? Cluster.anyBroker() : this);
    }

    public DelegationTokenCache tokenCache() {
        return CredentialView.tokenCache(this);
    }

    public KafkaApis dataPlaneRequestProcessor() {
        return new View<>(KafkaApis.class)
            .with("brokerId", call -> id)
            .with("metadataCache", call -> metadataCache())
            .with("authorizerPlugin", call -> authorizerPlugin())
            .with("isConsumerGroupProtocolEnabled", call -> true)
            .build();
    }

    /** Tests create {@code __consumer_offsets} themselves, with the settings that the coordinator names. */
    public GroupCoordinator groupCoordinator() {
        return new View<>(GroupCoordinator.class)
            .with("groupMetadataTopicConfigs", call -> Map.of(
                "cleanup.policy", "compact",
                "compression.type", "producer",
                "segment.bytes", server.config().getInt("offsets.topic.segment.bytes").toString()))
            .build();
    }
}
