package harness;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import org.apache.kafka.common.utils.Utils;

/** The nodes of the current test. The methods that {@link Rewriter} replaces call this class. */
public final class Cluster {
    private static final Map<BrokerServer, Broker> BROKERS = new IdentityHashMap<>();
    private static final Map<ControllerServer, Controller> CONTROLLERS = new IdentityHashMap<>();
    private static final List<ServerProcess> PROCESSES = new ArrayList<>();
    private static final List<String> SCRAM_USERS = new ArrayList<>();
    private static final Set<String> LOG_DIRECTORIES = new HashSet<>();
    private static boolean isClosed;

    private Cluster() {}

    /** Returns the directory for the nodes' configurations and logs, and the controllers' data. */
    static Path directory() {
        return Path.of("nodes").toAbsolutePath();
    }

    public static synchronized Broker broker(BrokerServer server) {
        return BROKERS.computeIfAbsent(server, Broker::new);
    }

    public static synchronized Controller controller(ControllerServer server) {
        return CONTROLLERS.computeIfAbsent(server, Controller::new);
    }

    static synchronized List<Broker> runningBrokers() {
        return BROKERS.values().stream().filter(it -> !it.isShutdown()).toList();
    }

    static Broker anyBroker() {
        return runningBrokers().stream().findFirst()
            .orElseThrow(() -> new IllegalStateException("the harness needs a running broker to inspect a controller"));
    }

    static synchronized ServerProcess launch(String name, Settings settings) throws IOException {
        if (isClosed) {
            throw new IOException("the worker is exiting");
        }
        Files.createDirectories(directory());
        ServerProcess process = new ServerProcess(PROCESSES.size() + "-" + name, settings.values);
        PROCESSES.add(process);
        return process;
    }

    static synchronized boolean isFirstUse(String logDirectory) {
        return LOG_DIRECTORIES.add(logDirectory);
    }

    /** Remembers the users that a test passes to Kafka's storage formatter. */
    public static synchronized void addScramUsers(List<String> arguments) {
        SCRAM_USERS.addAll(arguments);
    }

    static synchronized List<String> takeScramUsers() {
        List<String> users = List.copyOf(SCRAM_USERS);
        SCRAM_USERS.clear();
        return users;
    }

    /** Ends all nodes at once, because a cluster that is about to be deleted needs no handover. */
    public static synchronized void kill() {
        PROCESSES.forEach(ServerProcess::kill);
    }

    /** Ends all nodes, and lets no more start: a test keeps running while the JVM shuts down. */
    static synchronized void close() {
        isClosed = true;
        kill();
    }

    static synchronized boolean hasStarted() {
        return !PROCESSES.isEmpty();
    }

    static synchronized boolean hasPanicked() throws IOException {
        for (ServerProcess process : PROCESSES) {
            if (process.hasPanicked()) {
                return true;
            }
        }
        return false;
    }

    /** Discards the nodes of a test that has ended. */
    static synchronized void reset() throws IOException {
        kill();
        BROKERS.values().forEach(Broker::closeSockets);
        BROKERS.clear();
        CONTROLLERS.clear();
        PROCESSES.clear();
        SCRAM_USERS.clear();
        LOG_DIRECTORIES.clear();
        Ports.release();
        Utils.delete(directory().toFile());
    }
}
