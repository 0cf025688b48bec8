package harness;

import java.io.IOException;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ApiError;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/** Replaces a {@link ControllerServer}. Each public method is the body of the one with the same name. */
public final class Controller {
    private final ControllerServer server;
    private final int id;
    private volatile ServerProcess process;

    Controller(ControllerServer server) {
        this.server = server;
        id = server.config().nodeId();
    }

    public void startup() throws IOException, InterruptedException {
        process = Cluster.launch("controller-" + id, Settings.ofController(server.sharedServer()));
        // A controller is not ready before the other voters have started.
        process.awaitHealth(health -> true);
        server.socketServerFirstBoundPortFuture().complete(port());
    }

    public void shutdown() throws InterruptedException {
        if (process != null) {
            process.stop();
        }
    }

    /** Returns at once, because {@link #shutdown} waits for the process. */
    public void awaitShutdown() {}

    private int port() {
        return Ports.of(id, server.config().controllerListenerNames().get(0));
    }

    public SocketServer socketServer() {
        return new View<>(SocketServer.class)
            .with("boundPort", call -> port())
            .with("config", call -> server.config())
            .build();
    }

    public Option<Plugin<Authorizer>> authorizerPlugin() {
        return AuthorizerView.plugin(server.config(), Cluster::anyBroker);
    }

    public org.apache.kafka.controller.Controller controller() {
        return new View<>(org.apache.kafka.controller.Controller.class)
            .with("isActive", call -> Cluster.anyBroker().metadata.quorum().leaderId() == id)
            .with("waitForReadyBrokers", call -> waitForReadyBrokers(call.getArgument(0)))
            .with("findAllTopicIds", call -> CompletableFuture.completedFuture(Cluster.anyBroker().metadata.topicIds()))
            .with("findTopicIds", call -> CompletableFuture.completedFuture(findTopicIds(call.getArgument(1))))
            .build();
    }

    private static CompletableFuture<Void> waitForReadyBrokers(int count) throws IOException, InterruptedException {
        while (count > 0 && Cluster.anyBroker().metadata.current().brokers().size() < count) {
            Thread.sleep(20);
        }
        return CompletableFuture.completedFuture(null);
    }

    private static Map<String, ResultOrError<Uuid>> findTopicIds(Collection<String> names) throws IOException {
        Map<String, Uuid> ids = Cluster.anyBroker().metadata.topicIds();
        Map<String, ResultOrError<Uuid>> results = new HashMap<>();
        for (String name : names) {
            results.put(name, ids.containsKey(name)
                ? new ResultOrError<>(ids.get(name))
                : new ResultOrError<>(new ApiError(Errors.UNKNOWN_TOPIC_OR_PARTITION)));
        }
        return results;
    }
}
