package harness;

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.common.utils.internals.Exit;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * A JVM that runs one test method after another. It reads a name and a JUnit id from each line of its
 * input, and writes events, whose fields are separated by tabs, for {@link WorkerProcess}.
 */
public final class Worker implements TestExecutionListener {
    private static final PrintStream EVENTS = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);

    private final String method;
    private final Path results;

    private Worker(String method, Path results) {
        this.method = method;
        this.results = results;
    }

    /** Takes the directory for the logs of failed tests. */
    public static void main(String[] arguments) throws IOException {
        System.setOut(System.err);
        Runtime.getRuntime().addShutdownHook(new Thread(Cluster::close));
        ProcessHandle.current().parent().ifPresent(suite -> suite.onExit().thenRun(() -> System.exit(1)));
        // From here on, a tool that exits throws an exception. Some tests rely on an earlier test for this call.
        Exit.resetExitProcedure();
        Ports.reserve();
        Launcher launcher = LauncherFactory.create();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] fields = line.split("\t");
            launcher.execute(LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectUniqueId(fields[1]))
                .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
                .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
                .configurationParameter("junit.jupiter.execution.timeout.mode", "disabled")
                .build(), new Worker(fields[0], Path.of(arguments[0])));
            report("done");
        }
        System.exit(0);
    }

    static void report(String... fields) {
        EVENTS.println(String.join("\t", Stream.of(fields).map(it -> it.replaceAll("\\s+", " ")).toList()));
    }

    /** Appends the number of the invocation if the method has several. */
    private String name(TestIdentifier test) {
        String last = test.getUniqueIdObject().getLastSegment().getValue();
        return last.startsWith("#") ? method + "[" + last.substring(1) + "]" : method;
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (test.isTest()) {
            System.err.println("==== " + name(test) + " " + test.getDisplayName());
            report("started", name(test));
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report("skipped", name(test), reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        Throwable error = result.getThrowable().orElse(null);
        if (!test.isTest() && error == null) {
            return;
        }
        try {
            Cluster.kill();
            if (Cluster.hasPanicked()) {
                saveLogs(name(test), new AssertionError("a node panicked", error));
                report("panicked", name(test), "a node panicked");
            } else if (result.getStatus() == TestExecutionResult.Status.FAILED) {
                saveLogs(name(test), error);
                report("failed", name(test), describe(error));
            } else if (error != null || !Cluster.hasStarted()) {
                report("skipped", name(test), error == null ? "it started no node" : describe(error));
            } else {
                report("passed", name(test), "");
            }
            Cluster.reset();
        } catch (IOException cause) {
            throw new UncheckedIOException(cause);
        }
    }

    private static String describe(Throwable error) {
        Throwable root = error;
        while (root.getCause() != null) {
            root = root.getCause();
        }
        return error.toString().contains(root.toString()) ? error.toString() : error + " caused by " + root;
    }

    private void saveLogs(String name, Throwable error) throws IOException {
        Path directory = results.resolve(name);
        Utils.delete(directory.toFile());
        Files.createDirectories(directory);
        Files.writeString(directory.resolve("error.txt"), Utils.stackTrace(error));
        if (Cluster.hasStarted()) {
            try (var files = Files.newDirectoryStream(Cluster.directory(), "*.{log,properties}")) {
                for (Path file : files) {
                    Files.copy(file, directory.resolve(file.getFileName()));
                }
            }
        }
    }
}
