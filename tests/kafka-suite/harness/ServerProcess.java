package harness;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/** One run of {@code trimaran-server}. */
final class ServerProcess {
    private static final String JAAS_FILE = "java.security.auth.login.config";

    private final Process process;
    private final Path log;
    private final Path healthSocket;

    /** Starts the server, whose files get {@code name} with different extensions. */
    ServerProcess(String name, Map<String, String> settings) throws IOException {
        Path file = Cluster.directory().resolve(name + ".properties");
        log = Cluster.directory().resolve(name + ".log");
        healthSocket = Cluster.directory().resolve(name + ".socket");
        Files.write(file, settings.entrySet().stream()
            .map(it -> it.getKey() + "=" + it.getValue().replace("\\", "\\\\").replace("\n", "\\n")).toList());
        ProcessBuilder builder = new ProcessBuilder(
            System.getProperty("trimaran.server"), file.toString(), "--health-socket", healthSocket.toString());
        builder.environment().keySet().removeIf(it -> it.matches("(KAFKA|TRIMARAN)_.*|CLUSTER_ID"));
        String jaas = System.getProperty(JAAS_FILE);
        if (jaas != null && Files.exists(Path.of(jaas))) {
            builder.environment().put("KAFKA_OPTS", "-D" + JAAS_FILE + "=" + jaas);
        }
        String kerberos = System.getProperty(Kdc.CONFIG_PROPERTY);
        if (kerberos != null) {
            builder.environment().merge("KAFKA_OPTS", " -D" + Kdc.CONFIG_PROPERTY + "=" + kerberos, String::concat);
            builder.environment().put("KRB5RCACHEDIR", Path.of(kerberos).getParent().toString());
        }
        process = builder.redirectErrorStream(true).redirectOutput(log.toFile()).start();
        Worker.report("process", Long.toString(process.pid()));
    }

    /** Waits until the server's response to a health check satisfies {@code isExpected}. */
    void awaitHealth(Predicate<String> isExpected) throws IOException, InterruptedException {
        while (process.isAlive()) {
            try (SocketChannel channel = SocketChannel.open(UnixDomainSocketAddress.of(healthSocket))) {
                if (isExpected.test(new String(Channels.newInputStream(channel).readAllBytes(), StandardCharsets.UTF_8))) {
                    return;
                }
            } catch (IOException notListening) {
                // The server has not bound the socket yet, or is about to exit.
            }
            Thread.sleep(20);
        }
        List<String> errors = Files.readAllLines(log).stream().filter(line -> !line.contains(" INFO ")).toList();
        throw new IOException("trimaran-server exited with status " + process.exitValue() + ": " + String.join(" ", errors));
    }

    boolean isAlive() {
        return process.isAlive();
    }

    boolean hasPanicked() throws IOException {
        String output = Files.readString(log, StandardCharsets.ISO_8859_1);
        return output.contains("panicked") || output.contains("has overflowed its stack");
    }

    void stop() throws InterruptedException {
        process.destroy();
        process.waitFor();
    }

    void kill() {
        process.destroyForcibly().onExit().join();
    }
}
