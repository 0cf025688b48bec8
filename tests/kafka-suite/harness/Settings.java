package harness;

import java.net.InetAddress;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Utils;
import scala.jdk.javaapi.CollectionConverters;

/** Translates a test's configuration of a node into Trimaran's. README.md lists every change. */
final class Settings {
    static final String HARNESS_LISTENER = "HARNESS";
    static final String HARNESS_USER = "harness";
    private static final String BUILDER = "principal.builder.class";
    private static final String PROTOCOL_MAP = "listener.security.protocol.map";

    private static final List<String> DROPPED = List.of(
        "inter.broker.listener.name", "security.inter.broker.protocol",
        "controller.quorum.voters", "controller.quorum.bootstrap.servers", "advertised.listeners");
    private static final List<String> DROPPED_ON_CONTROLLERS = List.of(
        "ssl.", "sasl.", "listener.name.", "log.dir", BUILDER);
    private static final Map<String, String> BROKER_DEFAULTS = Map.of(
        "num.network.threads", "4",
        "min.insync.replicas", "1",
        "default.replication.factor", "1",
        "delete.topic.grace.ms", "0",
        "log.dir.min.free.percent", "0",
        "log.journal.bytes", "1048576");

    final Map<String, String> values = new TreeMap<>();
    /** The user of each listener whose clients pass through a {@link Relay}. */
    final Map<String, String> relayedUsers = new HashMap<>();
    /** The listener to which the harness sends its own requests. */
    String inspectedListener;

    private final KafkaConfig config;
    private final int id;
    private final String controllerListener;
    private final Map<String, String> protocols = new TreeMap<>();
    private final List<String> listeners = new ArrayList<>();
    private final List<String> advertised = new ArrayList<>();

    private Settings(SharedServer server, KafkaConfig config, String role) {
        this.config = config;
        id = config.nodeId();
        controllerListener = config.controllerListenerNames().get(0);
        config.originals().forEach((key, value) -> values.put(key, text(value)));
        values.keySet().removeAll(DROPPED);
        values.put("process.roles", role);
        values.put("cluster.id", server.clusterId());
        values.put("controller.listener.names", controllerListener);
        protocols.put(controllerListener, "PLAINTEXT");
        // A test that starts its only controller on port 0 learns the port afterwards.
        String voters = config.quorumConfig().voters().stream()
            .map(voter -> voter.substring(0, voter.indexOf('@')))
            .map(voter -> voter + "@localhost:" + Ports.of(Integer.parseInt(voter), controllerListener))
            .collect(Collectors.joining(","));
        values.put("controller.quorum.voters", voters);
        values.put("controller.quorum.bootstrap.servers", text(config.quorumConfig().bootstrapServers()));
        values.remove(voters.isEmpty() ? "controller.quorum.voters" : "controller.quorum.bootstrap.servers");
    }

    static Settings ofController(SharedServer server) {
        Settings settings = new Settings(server, server.controllerConfig(), "controller");
        Map<String, String> values = settings.values;
        values.keySet().removeIf(key -> DROPPED_ON_CONTROLLERS.stream().anyMatch(key::startsWith));
        values.put("metadata.log.dir", Cluster.directory().resolve(server.clusterId() + "." + settings.id).toString());
        values.put("listeners", settings.address(settings.controllerListener, settings.controllerListener));
        values.put(PROTOCOL_MAP, settings.controllerListener + ":PLAINTEXT");
        return settings;
    }

    static Settings ofBroker(SharedServer server) throws ReflectiveOperationException {
        Settings settings = new Settings(server, server.brokerConfig(), "broker");
        BROKER_DEFAULTS.forEach(settings.values::putIfAbsent);
        if (settings.config.remoteLogManagerConfig().isRemoteStorageSystemEnabled()) {
            settings.values.put("remote.log.storage.url", "file://" + Cluster.directory().resolve(server.clusterId() + ".bucket"));
        }
        settings.declareListeners();
        return settings;
    }

    boolean hasAuthorizer() {
        return !values.getOrDefault("authorizer.class.name", "").isEmpty();
    }

    /** Returns whether the harness logs in, which it must also do to list delegation tokens. */
    boolean needsLogin() {
        return hasAuthorizer() || !values.getOrDefault("delegation.token.secret.key", "").isEmpty();
    }

    /** Returns the name under which {@link Ports} knows the port behind a listener's relay. */
    static String behindRelay(String listener) {
        return listener + " behind its relay";
    }

    private void declareListeners() throws ReflectiveOperationException {
        List<Endpoint> endpoints = CollectionConverters.asJava(config.listeners().toList()).stream()
            .filter(it -> !config.controllerListenerNames().contains(it.listener())).toList();
        boolean isPlaintext = endpoints.stream().allMatch(it -> it.securityProtocol() == SecurityProtocol.PLAINTEXT);
        for (Endpoint endpoint : endpoints) {
            String name = endpoint.listener();
            if (isPlaintext && values.containsKey(BUILDER)) {
                relayedUsers.put(name, buildUser(name));
                declareLogin(name, behindRelay(name), relayedUsers.get(name));
            } else {
                declare(name, name, endpoint.securityProtocol().name);
                if (endpoint.securityProtocol() == SecurityProtocol.PLAINTEXT) {
                    inspectedListener = name;
                }
            }
        }
        if (!relayedUsers.isEmpty()) {
            values.remove(BUILDER);
        }
        if (hasAuthorizer()) {
            values.merge("super.users", "User:" + HARNESS_USER, (others, own) -> others + ";" + own);
        }
        if (needsLogin()) {
            inspectedListener = HARNESS_LISTENER;
            declareLogin(HARNESS_LISTENER, HARNESS_LISTENER, HARNESS_USER);
        } else if (inspectedListener == null) {
            inspectedListener = HARNESS_LISTENER;
            declare(HARNESS_LISTENER, HARNESS_LISTENER, "PLAINTEXT");
        }
        values.put("listeners", text(listeners));
        values.put("advertised.listeners", text(advertised));
        values.put(PROTOCOL_MAP, text(protocols.entrySet().stream().map(it -> it.getKey() + ":" + it.getValue()).toList()));
        values.put("listeners.client", "localhost:" + Ports.of(id, "HTTP"));
        values.put("listeners.inter_node", "localhost:" + Ports.of(id, "INTER_NODE"));
    }

    /** Asks the test's principal builder for the user of a listener's clients. */
    private String buildUser(String listener) throws ReflectiveOperationException {
        KafkaPrincipalBuilder builder = Utils.newInstance(values.get(BUILDER), KafkaPrincipalBuilder.class);
        KafkaPrincipal principal = builder.build(
            new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener));
        if (!principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
            throw new UnsupportedOperationException("no login yields the principal " + principal);
        }
        return principal.getName();
    }

    private void declare(String name, String portName, String protocol) {
        listeners.add(address(name, portName));
        advertised.add(address(name, name));
        protocols.put(name, protocol);
    }

    private void declareLogin(String name, String portName, String user) {
        declare(name, portName, "SASL_PLAINTEXT");
        String prefix = "listener.name." + name.toLowerCase(Locale.ROOT) + ".";
        values.put(prefix + "sasl.enabled.mechanisms", "PLAIN");
        values.put(prefix + "plain.sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required user_"
            + user + "=\"" + Connection.PASSWORD + "\";");
    }

    private String address(String name, String portName) {
        return name + "://localhost:" + Ports.of(id, portName);
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        } else if (value instanceof Class<?> type) {
            return type.getName();
        } else if (value instanceof List<?> list) {
            return list.stream().map(Settings::text).collect(Collectors.joining(","));
        }
        return value == null ? "" : value.toString();
    }
}
