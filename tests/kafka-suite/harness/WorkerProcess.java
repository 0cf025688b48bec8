package harness;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.kafka.common.utils.Utils;

/** The suite's side of a {@link Worker}: starts the JVM, limits the time of each test, and cleans up. */
final class WorkerProcess implements AutoCloseable {
    /** The outcome is passed, failed, panicked or skipped. */
    record Result(String name, String outcome, long seconds, String detail) {}

    private final Process process;
    private final Path directory;
    private final BufferedReader events;
    private final Writer commands;
    private final List<ProcessHandle> nodes = new ArrayList<>();

    WorkerProcess(Path results, int number) throws IOException {
        directory = Files.createTempDirectory("worker");
        // The JVM resolves no other name than this.
        Path hosts = Files.writeString(directory.resolve("hosts"), "127.0.0.1 localhost\n");
        process = new ProcessBuilder(
            Path.of(System.getProperty("java.home"), "bin", "java").toString(),
            "-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
            // Kafka's clients read the code of a Kerberos error by reflection.
            "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
            "-cp", System.getProperty("java.class.path"),
            "-Djava.io.tmpdir=" + directory, "-Djdk.net.hosts.file=" + hosts,
            "-Dlog4j2.configurationFile=" + System.getProperty("log4j2.configurationFile"),
            "-Dtrimaran.server=" + System.getProperty("trimaran.server"),
            Worker.class.getName(), results.toString())
            .directory(directory.toFile())
            .redirectError(ProcessBuilder.Redirect.appendTo(results.resolve("worker-" + number + ".log").toFile()))
            .start();
        events = process.inputReader();
        commands = process.outputWriter();
    }

    /** Runs all invocations of a method. Returns false if that has ended the JVM. */
    boolean run(Selection.Method method, int timeoutSeconds, Consumer<Result> results) throws IOException {
        commands.append(method.name()).append('\t').append(method.id()).append('\n').flush();
        String test = method.name();
        long started = System.nanoTime();
        while (true) {
            long remaining = TimeUnit.SECONDS.toNanos(timeoutSeconds) - (System.nanoTime() - started);
            CompletableFuture<Boolean> isLate = new CompletableFuture<Boolean>().completeOnTimeout(true, remaining, TimeUnit.NANOSECONDS);
            isLate.thenAccept(late -> {
                if (late) {
                    process.toHandle().destroyForcibly();
                }
            });
            String line = events.readLine();
            isLate.complete(false);
            long seconds = TimeUnit.NANOSECONDS.toSeconds(System.nanoTime() - started);
            if (line == null) {
                results.accept(new Result(test, "failed", seconds, isLate.join() ? "the test timed out" : "the JVM exited"));
                return false;
            }
            String[] fields = line.split("\t", -1);
            switch (fields[0]) {
                case "done" -> {
                    nodes.removeIf(node -> !node.isAlive());
                    return true;
                }
                case "process" -> ProcessHandle.of(Long.parseLong(fields[1])).ifPresent(nodes::add);
                case "started" -> {
                    test = fields[1];
                    started = System.nanoTime();
                }
                case "passed", "failed", "panicked", "skipped" -> results.accept(new Result(fields[1], fields[0], seconds, fields[2]));
                default -> System.err.println(line);
            }
        }
    }

    @Override
    public void close() throws IOException {
        process.descendants().forEach(nodes::add);
        process.destroyForcibly().onExit().join();
        nodes.forEach(ProcessHandle::destroyForcibly);
        nodes.forEach(node -> node.onExit().join());
        Utils.delete(directory.toFile());
    }
}
