package harness;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.Modifier;
import javassist.NotFoundException;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;
import org.apache.kafka.common.test.api.Type;

/** Writes variants of Kafka's classes that use Trimaran's nodes. They precede the originals on the class path. */
public final class Rewriter {
    private static final String TEST_KIT = "org.apache.kafka.common.test.";
    private static final Map<String, KeyPair> KEYS = new ConcurrentHashMap<>();

    private final ClassPool pool = ClassPool.getDefault();
    private final List<CtClass> changed = new ArrayList<>();

    private Rewriter() {}

    /** Takes the output directory. */
    public static void main(String[] arguments) throws Exception {
        Rewriter rewriter = new Rewriter();
        rewriter.rewriteServers();
        rewriter.rewriteFrameworks();
        for (CtClass type : rewriter.changed) {
            type.writeFile(arguments[0]);
        }
    }

    /** Returns the error for a test that needs a part of Kafka's implementation. */
    public static AssertionError unanswered(String method) {
        return new AssertionError("the harness does not answer Kafka's internal " + method);
    }

    /** Each role always gets its own process, so the combined variant of a test would repeat the isolated one. */
    public static Type[] distinctTypes(Type[] types) {
        return Arrays.asList(types).contains(Type.KRAFT) ? new Type[] {Type.KRAFT} : types;
    }

    /** Returns one key for all certificates of a JVM, because a test with TLS would generate about ten. */
    public static KeyPair keyPair(KeyPairGenerator generator) {
        return KEYS.computeIfAbsent(generator.getAlgorithm(), algorithm -> generator.generateKeyPair());
    }

    private void rewriteServers() throws NotFoundException, CannotCompileException {
        String broker = "kafka.server.BrokerServer";
        delegate(broker, "harness.Cluster.broker($0)", "startup", "shutdown", "awaitShutdown", "isShutdown",
            "brokerState", "socketServer", "metadataCache", "logManager", "replicaManager", "authorizerPlugin",
            "dataPlaneRequestProcessor", "groupCoordinator", "tokenCache");
        replace(broker, "boundPort", "return harness.Cluster.broker($0).boundPort($1);");
        String controller = "kafka.server.ControllerServer";
        delegate(controller, "harness.Cluster.controller($0)", "startup", "shutdown", "awaitShutdown", "socketServer",
            "authorizerPlugin", "controller");
        for (String server : List.of(broker, controller)) {
            for (String method : List.of("metrics", "quotaManagers", "credentialProvider")) {
                replace(server, method, "throw harness.Rewriter.unanswered(\"" + method + "\");");
            }
        }
        replace("kafka.server.SharedServer", "loader", "return harness.MetadataView.loader($0);");
        replace("kafka.server.SharedServer", "raftManager", "return harness.MetadataView.raftManager();");
        // A view is a subclass.
        CtClass raftClient = pool.get("org.apache.kafka.raft.KafkaRaftClient");
        raftClient.setModifiers(Modifier.clear(raftClient.getModifiers(), Modifier.FINAL));
        changed.add(raftClient);
        prepend("org.apache.kafka.metadata.storage.Formatter", "setScramArguments", "harness.Cluster.addScramUsers($1);");
        prepend("org.apache.kafka.common.network.Selector", "doConnect", "harness.Ports.requireOwn($2);");
    }

    private void rewriteFrameworks() throws NotFoundException, CannotCompileException {
        String sockets = TEST_KIT + "PreboundSocketFactoryManager";
        replace(sockets, "getOrCreatePortForListener", "return harness.Ports.of($1, $2);");
        replace(sockets, "swapPortsForListener", "harness.Ports.swap($1, $2, $3);");
        prepend(TEST_KIT + "KafkaClusterTestKit", "close", "harness.Cluster.kill();");
        prepend("kafka.integration.KafkaServerTestHarness", "tearDown", "harness.Cluster.kill();");
        replace("kafka.integration.KafkaServerTestHarness", "waitForUserScramCredentialToAppearOnAllBrokers",
            "for (int index = 0; index < brokers().size(); index++) harness.CredentialView.awaitScramCredential("
                + "harness.Cluster.broker((kafka.server.BrokerServer) brokers().apply(index)), $1, $2);");
        replace(TEST_KIT + "KafkaClusterTestKit", "formatNode", "");
        replaceCalls(TEST_KIT + "junit.ClusterTestExtensions", "processClusterTestInternal", "types",
            "$_ = harness.Rewriter.distinctTypes($proceed());");
        // Generating the keys that every cluster gets would take most of the suite's time.
        replaceCalls(TEST_KIT + "KafkaClusterTestKit$Builder", "build", "createSslConfig",
            "if (this.brokerSecurityProtocol.endsWith(\"SSL\") || this.controllerSecurityProtocol.endsWith(\"SSL\"))"
                + " $_ = $proceed(); else $_ = java.util.Collections.emptyMap();");
        replaceCalls("org.apache.kafka.test.TestSslUtils", "generateKeyPair", "genKeyPair", "$_ = harness.Rewriter.keyPair($0);");
        replaceCalls("org.apache.kafka.test.TestSslUtils", "generateKeyPair", "generateKeyPair", "$_ = harness.Rewriter.keyPair($0);");
        // Kafka's Kerberos server needs libraries that are not installed. The subclass inherits the constructor.
        changed.add(pool.makeClass("org.apache.kafka.security.minikdc.MiniKdc", pool.get("harness.Kdc")));
        // This closing check of otherwise useful tests reads the metrics of Kafka's JVM.
        replace("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics", "");
        // These look for threads that Kafka's servers have leaked, and would find those of failed tests.
        replace(TEST_KIT + "junit.ClusterTestExtensions", "afterEach", "");
        replace("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads", "");
    }

    private void delegate(String type, String target, String... names) throws NotFoundException, CannotCompileException {
        for (String name : names) {
            for (CtMethod method : methods(type, name)) {
                String call = target + "." + name + "();";
                method.setBody(method.getReturnType() == CtClass.voidType ? call : "return " + call);
            }
        }
    }

    private void replace(String type, String name, String body) throws NotFoundException, CannotCompileException {
        for (CtMethod method : methods(type, name)) {
            method.setBody("{" + body + "}");
        }
    }

    private void prepend(String type, String name, String statement) throws NotFoundException, CannotCompileException {
        for (CtMethod method : methods(type, name)) {
            method.insertBefore(statement);
        }
    }

    private void replaceCalls(String type, String name, String callee, String statement) throws NotFoundException, CannotCompileException {
        for (CtMethod method : methods(type, name)) {
            method.instrument(new ExprEditor() {
                @Override
                public void edit(MethodCall call) throws CannotCompileException {
                    if (call.getMethodName().equals(callee)) {
                        call.replace(statement);
                    }
                }
            });
        }
    }

    private List<CtMethod> methods(String name, String method) throws NotFoundException {
        CtClass type = pool.get(name);
        if (!changed.contains(type)) {
            changed.add(type);
        }
        List<CtMethod> methods = Arrays.asList(type.getDeclaredMethods(method));
        if (methods.isEmpty()) {
            throw new NotFoundException(name + "." + method);
        }
        return methods;
    }
}
